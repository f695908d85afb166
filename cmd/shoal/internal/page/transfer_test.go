//go:build !js

package page

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"shoal"
	"shoal/internal/testing/need"
	"shoal/peer"
)

// offering returns the poster of a finished run, and the model's zip file, which has that size.
func (r *testRelay) offering(secret string, size int) (*Poster, []byte) {
	p, dir := r.poster(secret, 7), r.t.TempDir()
	p.Run.End(&shoal.Report{}, nil)
	zipped := func(weights []byte) []byte {
		rand.NewChaCha8([32]byte{}).Read(weights)
		if err := os.WriteFile(filepath.Join(dir, "model.safetensors"), weights, 0o600); err != nil {
			r.t.Fatal(err)
		}
		p.Run.OfferModel(dir, "tuned")
		var b bytes.Buffer
		if err := p.Run.offered().write(&b); err != nil {
			r.t.Fatal(err)
		}
		return b.Bytes()
	}
	return p, zipped(make([]byte, size-len(zipped(nil))))
}

func (r *testRelay) getAs(l peer.Link, path string) *http.Response {
	return get(r, "GET", path, "Authorization", Authorization(l.Code()))
}

// The daemon stays for a member's page. The relay passes the model to members alone, and can't read it.
func TestModelThroughRelay(t *testing.T) {
	for name, stands := range map[string]func() bool{"starter": nil, "heir": func() bool { return false }} {
		synctest.Test(t, func(t *testing.T) {
			r := newTestRelay(t, t.TempDir())
			p, zip := r.offering("secret", pieceSize+1000)
			p.Stands = stands
			stop, path := p.Start(), "/"+p.Run.offered().URL
			pass(postEvery)
			for _, l := range append(p.Links[1:], peer.Link{Secret: "a stranger's"}) {
				r.getAs(l, "/run.json?unsaved")
				if pass(postEvery); r.getAs(l, path).StatusCode != http.StatusNotFound || p.Run.ModelWanted() {
					t.Errorf("%s: %s gets the model, or keeps the daemon waiting", name, l.Secret)
				}
			}
			r.getAs(p.Links[0], "/run.json?unsaved")
			if pass(postEvery); !p.Run.ModelWanted() || r.seen("secret").Model == nil {
				t.Errorf("%s: the model is not on offer to a member", name)
			}
			got := body(t, r.getAs(p.Links[0], path))
			if len(got) != len(zip)+2*(sealedSize-pieceSize) || r.carried.Load() != int64(len(got)) ||
				strings.Contains(got, "safetensors") {
				t.Errorf("%s: %d bytes for %d, %d counted, or they are not sealed", name, len(got), len(zip), r.carried.Load())
			}
			if pass(openTime + postEvery); p.Run.ModelWanted() {
				t.Errorf("%s: the daemon waits for a page that is closed", name)
			}
			if stop(); r.seen("secret").Model != nil || r.getAs(p.Links[0], path).StatusCode != http.StatusNotFound {
				t.Errorf("%s: the model is on offer after its daemon has gone", name)
			}
		})
	}
}

// Downloads from daemons that have died take limited room, for a limited time.
func TestTransfersAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestRelay(t, t.TempDir())
		var waiting sync.WaitGroup
		for run := range maxTransfers/runTransfers + 1 {
			p, _ := r.offering(fmt.Sprint("secret", run), 1000)
			p.turn(t.Context())
			for range runTransfers + 1 {
				waiting.Go(func() { r.getAs(p.Links[0], "/model/any") })
			}
			if synctest.Wait(); len(r.transfers) != min(maxTransfers, (run+1)*runTransfers) {
				t.Errorf("%d runs have %d transfers", run+1, len(r.transfers))
			}
		}
		p := r.poster("secret0", 7)
		ticket := r.newTickets(entryID(postKey(p.Links[0])))[0]
		for ticket, want := range map[string]int{ticket: http.StatusBadRequest, "unknown": http.StatusGone} {
			if code, _, _ := p.put(t.Context(), modelPath+ticket, make([]byte, sealedSize+1), askTime); code != want {
				t.Errorf("too large a piece for ticket %s: %d, want %d", ticket, code, want)
			}
		}
		if waiting.Wait(); len(r.transfers) > 0 {
			t.Errorf("%d transfers are left", len(r.transfers))
		}
	})
}

// The page's module opens a whole model, wherever its last piece ends, and never a damaged one.
func TestModelInJavaScript(t *testing.T) {
	node, dir, random := need.Program(t, "node"), t.TempDir(), rand.New(rand.NewPCG(46, 2))
	var cases [][]any
	var want string
	for _, size := range []int{2 * pieceSize, 2*pieceSize + 1 + random.IntN(pieceSize-1)} {
		synctest.Test(t, func(t *testing.T) {
			r := newTestRelay(t, t.TempDir())
			p, zip := r.offering("secret", size)
			defer p.Start()()
			good := []byte(body(t, r.getAs(p.Links[0], "/"+p.Run.offered().URL)))
			changed := bytes.Clone(good)
			changed[random.IntN(len(good))]++
			swapped := slices.Concat(good[sealedSize:2*sealedSize], good[:sealedSize], good[2*sealedSize:])
			streams := [][]byte{good, changed, swapped, nil, good[:2*sealedSize], good[:random.IntN(len(good))]}
			for _, stream := range streams {
				file := filepath.Join(dir, fmt.Sprint(len(cases)))
				if err := os.WriteFile(file, stream, 0o600); err != nil {
					t.Fatal(err)
				}
				cases = append(cases, []any{r.sealedFor("secret"), file, 1000 + random.IntN(2*sealedSize)})
			}
			want += fmt.Sprintf("%x\n", sha256.Sum256(zip)) + strings.Repeat("refused\n", len(streams)-1)
		})
	}
	input, _ := json.Marshal(cases)
	cmd := exec.Command(node, "--no-warnings", "--input-type=module", "-e", `
		import { createHash, webcrypto } from 'node:crypto';
		import { createReadStream } from 'node:fs';
		import { Readable } from 'node:stream';
		import { openModel, openSealed } from './relay.mjs';
		globalThis.crypto ??= webcrypto;
		const hash = async (zip) => createHash('sha256').update(new Uint8Array(await zip.arrayBuffer())).digest('hex');
		for (const [sealed, file, highWaterMark] of JSON.parse(process.argv[1])) {
			const { model } = await openSealed(sealed, 'secret');
			const stream = Readable.toWeb(createReadStream(file, { highWaterMark }));
			console.log(await openModel(stream, model.secret, () => {}).then(hash, () => 'refused'));
		}`, string(input))
	cmd.Dir = "../../../../wasm/web/page"
	if out, err := cmd.CombinedOutput(); err != nil || string(out) != want {
		t.Errorf("%v: got\n%swant\n%s", err, out, want)
	}
}
