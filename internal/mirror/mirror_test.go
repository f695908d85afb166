package mirror

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"shoal/internal/checkpoint"
	"shoal/internal/testing/memnet"
)

// world is a server with one file of step 7.
type world struct {
	net     *memnet.Network
	server  *Server
	dir     string
	file    checkpoint.File
	content []byte
}

func newWorld(t testing.TB) *world {
	w := &world{net: memnet.New(), dir: t.TempDir(), content: make([]byte, 3*maxRead+17)}
	rand.NewChaCha8([32]byte{}).Read(w.content)
	sum := sha256.Sum256(w.content)
	w.file = checkpoint.File{Name: "history.a.safetensors", Bytes: int64(len(w.content)),
		SHA256: hex.EncodeToString(sum[:])}
	step := filepath.Join(w.dir, "step-000000007")
	if err := errors.Join(os.Mkdir(step, 0o700), os.WriteFile(filepath.Join(step, w.file.Name), w.content, 0o600),
		os.WriteFile(filepath.Join(w.dir, "run.json"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	w.server = Serve(ServerConfig{Transport: w.net.Host("server"), Run: "run", Secret: "member", GuestSecret: "guest",
		Dir: func() string { return w.dir }, Compare: func(_ string, s Standing) Standing { return s }})
	t.Cleanup(w.server.Close)
	return w
}

func (w *world) client(t *testing.T, name, secret string) *Client {
	return &Client{Context: t.Context(), Transport: w.net.Host(name), Run: "run", Secret: secret, Peer: "server"}
}

// Any stretch of a file arrives as it is, even if the stream breaks between two reads.
func TestRead(t *testing.T) {
	w, rng := newWorld(t), rand.New(rand.NewPCG(1, 2))
	c := w.client(t, "a", "member")
	if list, err := c.List(); err != nil || len(list) != 1 || list[0].Step != 7 || list[0].Files[0] != w.file.Name {
		t.Fatal(list, err)
	}
	for range 20 {
		at := rng.IntN(len(w.content))
		got := make([]byte, rng.IntN(len(w.content)-at+1))
		if rng.IntN(3) == 0 {
			w.net.Break("a", "server")
		}
		if err := c.ReadAt(7, w.file, got, int64(at)); err != nil || !bytes.Equal(got, w.content[at:][:len(got)]) {
			t.Fatalf("%d bytes at %d: %v", len(got), at, err)
		}
	}
}

func TestRefusals(t *testing.T) {
	w := newWorld(t)
	damaged, outside := w.file, w.file
	damaged.SHA256, outside.Name = strings.Repeat("0", 64), "../run.json"
	for name, c := range map[string]struct {
		secret string
		step   int
		file   checkpoint.File
		at     int64
	}{
		"volunteer": {"guest", 7, w.file, 0}, "no secret": {"", 7, w.file, 0}, "other step": {"member", 8, w.file, 0},
		"other hash": {"member", 7, damaged, 0}, "other folder": {"member", 7, outside, 0},
		"past the end": {"member", 7, w.file, w.file.Bytes}, "before the start": {"member", 7, w.file, -1},
	} {
		err := w.client(t, name, c.secret).ReadAt(c.step, c.file, make([]byte, 1), c.at)
		if _, refused := errors.AsType[*RefusedError](err); !refused || strings.Contains(err.Error(), w.dir) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Random bytes end their own stream, and nothing else.
func TestNoise(t *testing.T) {
	w, rng := newWorld(t), rand.NewChaCha8([32]byte{1})
	host := w.net.Host("noisy")
	for i := range 200 {
		conn, err := host.Open(t.Context(), "server", nil, Protocol)
		if err != nil {
			t.Fatal(err)
		}
		if i%2 == 0 {
			_ = newStream(conn).send(hello{"run", "member"})
		}
		noise := make([]byte, 4+i)
		if rng.Read(noise); i%3 > 0 {
			binary.LittleEndian.PutUint32(noise, uint32(i))
		}
		conn.Write(noise)
		if answer, _ := io.ReadAll(conn); len(answer) > 0 {
			t.Errorf("%x was answered with %q", noise, answer)
		}
		conn.Close()
	}
	if _, err := w.client(t, "a", "member").List(); err != nil {
		t.Error(err)
	}
}

// Members and volunteers wait until the run begins. A stranger doesn't count.
func TestArrive(t *testing.T) {
	w := newWorld(t)
	if _, err := w.client(t, "stranger", "wrong").Arrive(nil); err == nil {
		t.Error("a stranger has arrived")
	}
	answers := make(chan string)
	for _, secret := range []string{"guest", "member"} {
		c := w.client(t, secret, secret)
		go func() {
			run, _ := c.Arrive(nil)
			answers <- string(run)
		}()
	}
	list, changed := w.server.Arrivals()
	for ; len(list) < 2; list, changed = w.server.Arrivals() {
		<-changed
	}
	if list[0].Member || !list[1].Member {
		t.Errorf("arrivals %+v", list)
	}
	w.server.Begin([]byte("description"))
	if a, b := <-answers, <-answers; a != "description" || b != a {
		t.Errorf("the answers are %q and %q", a, b)
	}
}

// Whatever a member asks, it gets no bytes but those that it has named, and the server goes on.
func FuzzRequest(f *testing.F) {
	w := newWorld(f)
	host := w.net.Host("fuzzer")
	for _, q := range []request{{Kind: kindList}, {Kind: kindRead, Step: 7, File: w.file, Offset: 5, Length: 9},
		{Kind: kindRead, Step: 7, File: w.file, Length: -1}, {Kind: kindCompare, Standing: Standing{Start: "a"}}} {
		text, _ := json.Marshal(q)
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		conn, err := host.Open(t.Context(), "server", nil, Protocol)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		c, q, r := newStream(conn), request{}, reply{}
		valid := json.Unmarshal(text, &q) == nil && len(text) <= maxRequest
		if err := cmp.Or(c.send(hello{"run", "member"}), c.Send(text), c.receive(&r, maxReply)); (err == nil) != valid {
			t.Fatalf("%q: %v", text, err)
		}
		if valid && q.Kind == kindRead && r.Refused == "" && !r.Again {
			got := make([]byte, q.Length)
			if err := c.ReadFull(got); err != nil || q.Length > 0 && !bytes.HasPrefix(w.content[q.Offset:], got) {
				t.Errorf("%q gives other bytes: %v", text, err)
			}
		}
	})
}
