//go:build !js

package peer

import (
	"bufio"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	ma "github.com/multiformats/go-multiaddr"

	"shoal/internal/testing/browsertest"
	"shoal/internal/testing/need"
	"shoal/internal/testing/tier"
)

// TestBrowser starts daemons and runs the tests in *_js_test.go against them: in Chromium, on a secure and an insecure
// page, and in Node.
func TestBrowser(t *testing.T) {
	if testing.Short() {
		t.Skip("builds for WebAssembly and starts browsers")
	}
	dir := browsertest.Build(t, ".", true)
	args := func(run string) []string { return []string{"-test.run=" + run, "-test.v"} }
	t.Run("contract", func(t *testing.T) {
		t.Parallel()
		browsertest.GoTest{Dir: dir, Args: args("^TestContract"), Env: startContract(t).env()}.Run(t)
	})
	t.Run("tab", func(t *testing.T) {
		t.Parallel()
		page := browsertest.Page{}
		if tier.Long() {
			page.Timeout = 15 * time.Minute
		}
		browsertest.GoTest{Dir: dir, Args: args("^TestTab"), Env: startTabDaemons(t, "127.0.0.1"), Page: page}.Run(t)
	})
	t.Run("insecure", func(t *testing.T) {
		t.Parallel()
		ip := ownIP(t)
		page := browsertest.Page{Plain: true, Host: ip}
		browsertest.GoTest{Dir: dir, Args: args("^TestTab(Echo|Insecure|Circuit)$"), Env: startTabDaemons(t, ip),
			Page: page}.Run(t)
	})
	t.Run("node", func(t *testing.T) {
		t.Parallel()
		env := startTabDaemons(t, "127.0.0.1")
		for k, v := range startContract(t).env() {
			env[k] = v
		}
		g := browsertest.GoTest{Dir: dir,
			Args: args("^(TestTabEcho|TestTabCircuit|TestContractReset|TestContractEnd)$"), Env: env}
		g.RunNode(t, nodeFlags(t)...)
	})
}

func (c contract) env() map[string]string {
	return map[string]string{"SHOAL_CONTRACT": fmt.Sprintf("%s %s %s", c.id, c.ws, c.wt)}
}

// nodeFlags returns the flags that enable WebSocket. Node 20 needs one; Node 22 and later don't.
func nodeFlags(t *testing.T) []string {
	t.Helper()
	out, err := exec.Command("node", "-p", "typeof WebSocket").Output()
	if err == nil && strings.TrimSpace(string(out)) == "undefined" {
		return []string{"--experimental-websocket"}
	}
	return nil // RunNode handles a missing Node
}

// ownIP returns a non-loopback address of this machine. Browsers treat pages from it as insecure.
func ownIP(t *testing.T) string {
	t.Helper()
	all, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok && n.IP.To4() != nil && !n.IP.IsLoopback() {
			return n.IP.String()
		}
	}
	need.Skip(t, "a network address", "this machine has only loopback addresses")
	return ""
}

// tabDaemons holds three peers of a run, and a proxy to the first one that can be frozen.
type tabDaemons struct {
	t       *testing.T
	first   *Host
	other   *Host // is asked to dial a tab
	path    *freezer
	members sync.Map // ids of the peers that they relay for

	mu      sync.Mutex
	restart *Host // can be asked to stop and restart
	config  Config
}

// startTabDaemons starts the daemons at ip, and returns the environment that tells the tab's tests where they are.
func startTabDaemons(t *testing.T, ip string) map[string]string {
	t.Helper()
	at := net.JoinHostPort(ip, "0")
	d := &tabDaemons{t: t}
	d.first, d.other = newTestHost(t, Config{Listen: []string{at}}), newTestHost(t, Config{Listen: []string{at}})
	d.config = Config{Listen: []string{at}, Identity: filepath.Join(t.TempDir(), "identity")}
	d.restart = newTestHost(t, d.config)
	d.config.Listen = d.restart.Addrs()
	t.Cleanup(func() { d.restart.Close() })
	d.path = newFreezer(t, d.first)
	for _, h := range []*Host{d.first, d.restart} {
		d.serve(h)
	}
	frozen := linkTo(d.first)
	frozen.Addrs = []string{d.path.addr()}
	return map[string]string{
		"SHOAL_DAEMON":  linkTo(d.first).String(),
		"SHOAL_OTHER":   linkTo(d.other).String(),
		"SHOAL_RESTART": linkTo(d.restart).String(),
		"SHOAL_FREEZER": frozen.String(),
	}
}

func linkTo(h *Host) Link {
	return Link{Peer: h.Self(), Addrs: h.Addrs(), Run: "browser", Secret: NewSecret()}
}

func (d *tabDaemons) serve(h *Host) {
	h.RelayFor(func(peer string) bool {
		_, ok := d.members.Load(peer)
		return ok
	})
	serve(h, echo)
	h.Handle(sumProto, func(_ string, c net.Conn) { // replies with the hash of its input
		defer c.Close()
		sum := sha256.New()
		if _, err := io.Copy(sum, c); err == nil {
			c.Write(sum.Sum(nil))
		}
	})
	h.Handle(sendProto, func(_ string, c net.Conn) { // sends the requested bytes, then their hash
		defer c.Close()
		var n int64
		if binary.Read(c, binary.LittleEndian, &n) != nil {
			return
		}
		sum, chunk := sha256.New(), make([]byte, 1<<20)
		rand.Read(chunk)
		for w := io.MultiWriter(c, sum); n > 0; n -= int64(len(chunk)) {
			chunk = chunk[:min(n, int64(len(chunk)))]
			if _, err := w.Write(chunk); err != nil {
				return
			}
		}
		c.Write(sum.Sum(nil))
		// Megabytes are still on their way, and after Close a slow tab would have only closeLinger to read them.
		c.(*streamConn).CloseWrite()
		io.Copy(io.Discard, c)
	})
	h.Handle(doProto, func(from string, c net.Conn) {
		defer c.Close()
		line, err := bufio.NewReader(c).ReadString('\n')
		if err != nil {
			return
		}
		answer, err := d.do(from, strings.Fields(line))
		if err != nil {
			answer = "error: " + err.Error()
		}
		io.WriteString(c, answer)
	})
}

// do runs a command from a tab.
func (d *tabDaemons) do(from string, words []string) (answer string, err error) {
	switch words[0] {
	case "member": // relay for the caller and the listed peers
		for _, id := range append(words[1:], from) {
			d.members.Store(id, true)
		}
	case "relaying":
		return fmt.Sprintf("%+v", d.first.Relaying()), nil
	case "freeze":
		d.path.freeze()
	case "restart":
		d.mu.Lock()
		defer d.mu.Unlock()
		d.restart.Close()
		if d.restart, err = New(testContext(d.t), d.config); err == nil {
			d.serve(d.restart)
		}
	case "dial": // make the other daemon dial a peer
		c, err := d.other.Open(testContext(d.t), words[1], words[2:], testProto)
		if err != nil {
			return "", err
		}
		defer c.Close()
		text := make([]byte, 5)
		if _, err := io.WriteString(c, "hello"); err != nil {
			return "", err
		}
		if _, err := io.ReadFull(c, text); err != nil {
			return "", err
		}
		return fmt.Sprintf("%s from %s", text, c.RemoteAddr()), nil
	default:
		err = fmt.Errorf("unknown command %q", words)
	}
	return "done", err
}

// freezer is a proxy to a Host's WebSocket port. Once frozen, it silently stops forwarding.
type freezer struct {
	l      net.Listener
	target string
	work   sync.WaitGroup

	mu     sync.Mutex
	frozen bool
	conns  []net.Conn
}

func newFreezer(t *testing.T, h *Host) *freezer {
	t.Helper()
	f := &freezer{}
	for _, text := range h.Addrs() {
		if a := ma.StringCast(text); kindOf(a) == kindWS {
			f.target = net.JoinHostPort(a[0].Value(), a[1].Value())
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f.l = l
	f.work.Go(f.accept)
	t.Cleanup(func() {
		l.Close()
		f.mu.Lock()
		for _, c := range f.conns {
			c.Close()
		}
		f.mu.Unlock()
		f.work.Wait()
	})
	return f
}

func (f *freezer) addr() string {
	at := f.l.Addr().(*net.TCPAddr)
	return fmt.Sprintf("/ip4/%s/tcp/%d/ws", at.IP, at.Port)
}

func (f *freezer) freeze() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.frozen = true
}

func (f *freezer) accept() {
	for {
		in, err := f.l.Accept()
		if err != nil {
			return
		}
		out, err := net.Dial("tcp", f.target)
		if err != nil {
			in.Close()
			continue
		}
		f.mu.Lock()
		f.conns = append(f.conns, in, out)
		f.mu.Unlock()
		f.work.Go(func() { f.pass(in, out) })
		f.work.Go(func() { f.pass(out, in) })
	}
}

func (f *freezer) pass(from, to net.Conn) {
	buf := make([]byte, 64<<10)
	for {
		n, err := from.Read(buf)
		f.mu.Lock()
		frozen := f.frozen
		f.mu.Unlock()
		if err == nil && frozen {
			continue
		}
		if err == nil {
			_, err = to.Write(buf[:n])
		}
		if err != nil {
			from.Close()
			to.Close()
			return
		}
	}
}
