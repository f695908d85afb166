// Command wasm is the peer that runs in a browser's worker or in Node. It wraps package shoal in JSON messages, which
// docs/internals/page.md lists.
//
// web/peer.mjs and web/shoal-peer.mjs start it. They first set globalThis.shoalPeer.post, the function that takes its
// messages. The program then sets globalThis.shoalPeer.receive, which takes commands.
package main

import (
	"encoding/json"
	"syscall/js"
	"time"

	"shoal"
	"shoal/internal/sysinfo"
)

// commandsWaiting is the length of the command queue. No user clicks that fast; further commands are dropped.
const commandsWaiting = 64

func main() {
	sysinfo.LimitGarbage() // a LoRA base is in the heap, which can't grow past 4 GiB and never shrinks
	bridge := js.Global().Get("shoalPeer")
	post := func(message any) {
		text, err := json.Marshal(message)
		if err == nil { // plain fields only: it can't fail
			bridge.Call("post", string(text))
		}
	}
	commands := make(chan command, commandsWaiting)
	receive := js.FuncOf(func(_ js.Value, args []js.Value) any {
		var c command
		if len(args) != 1 || args[0].Type() != js.TypeString || json.Unmarshal([]byte(args[0].String()), &c) != nil {
			return nil
		}
		select {
		case commands <- c:
		default: // a callback must not wait
		}
		return nil
	})
	defer receive.Release()
	bridge.Set("receive", receive)
	post(stateMessage{Type: "ready"})
	first := <-commands
	if first.Type == "child" {
		child(post, commands, first)
		return
	}
	v := &volunteer{post: post, commands: commands, shared: shared(), run: shoal.Run, after: time.After}
	v.serve(first)
}

// shared reports whether workers can share memory. They can on cross-origin isolated pages and in Node.
func shared() bool {
	return js.Global().Get("crossOriginIsolated").Truthy() || js.Global().Get("process").Truthy()
}
