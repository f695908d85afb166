package match

import (
	"bufio"
	"encoding/json"
	"io"
	"testing"
	"time"

	"shoal/scripts/internal/torch"
)

// fake stands in for the Python process. It replies to each request with answers[request.Ask].
func fake(t *testing.T, answers map[string]string) (Torch, <-chan Request) {
	in, requests := io.Pipe()
	replies, out := io.Pipe()
	seen := make(chan Request, 10)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer out.Close()
		for lines := bufio.NewScanner(in); lines.Scan(); {
			var r Request
			if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
				t.Errorf("%s: %v", lines.Text(), err)
			}
			seen <- r
			if _, err := io.WriteString(out, answers[r.Ask]+"\n"); err != nil {
				return
			}
		}
	}()
	t.Cleanup(func() {
		requests.Close()
		replies.Close()
		<-done
	})
	return Torch{torch.New("torch_side.py", requests, replies)}, seen
}

func TestMake(t *testing.T) {
	p, seen := fake(t, map[string]string{
		"step": `{"ways": [{"id": 4, "name": "eager"}], "parameters": 12, "missing": "torch.compile: none"}`,
		"turn": `{"seconds": 0.25}`,
		"op":   `{"error": "op: KeyError: 'Sqrt'"}`,
	})
	m, sides, err := p.Make(Request{Ask: "step", Model: "vit", Config: map[string]int{"dim": 64}})
	if err != nil || m.Parameters != 12 || m.Missing == "" || len(sides) != 1 || sides[0].Name != "eager" {
		t.Fatalf("%+v, %v, %v", m, sides, err)
	}
	if r := <-seen; r.Model != "vit" || r.Config["dim"] != 64 {
		t.Errorf("request %+v", r)
	}
	if s, err := sides[0].Turn(30 * time.Millisecond); s != 0.25 || err != nil {
		t.Errorf("turn: %v, %v", s, err)
	}
	if r := <-seen; r.Ask != "turn" || r.ID != 4 || r.Milliseconds != 30 {
		t.Errorf("request %+v", r)
	}
	_, _, err = p.Make(Request{Ask: "op", Op: "Sqrt"})
	if err == nil || err.Error() != "torch_side.py: op: KeyError: 'Sqrt'" {
		t.Errorf("error %v", err)
	}
}
