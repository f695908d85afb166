//go:build unix

package e2e

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"image"
	"image/png"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"shoal"
	"shoal/internal/testing/reftest"
	"shoal/runfile"
)

// stripedImages writes n square pictures for each of three classes, and returns their --data value.
func stripedImages(t *testing.T, n, size int) string {
	dir := t.TempDir()
	for class, name := range []string{"ant", "bee", "fly"} {
		for i := range n {
			img := image.NewRGBA(image.Rect(0, 0, size, size))
			for k := range img.Pix {
				if img.Pix[k] = byte(k*(7+30*class) + 11*i); k%4 == 3 {
					img.Pix[k] = 255
				}
			}
			var b strings.Builder
			if err := cmp.Or(png.Encode(&b, img), os.MkdirAll(filepath.Join(dir, name), 0o700)); err != nil {
				t.Fatal(err)
			}
			saveAs(t, dir, fmt.Sprintf("%s/%d.png", name, i), b.String())
		}
	}
	return "images:" + dir
}

// A folderCase is a run whose folder is then evaluated on other data.
type folderCase struct {
	name string
	run  *runfile.Run
	data string
}

func TestReferenceFoldersInTransformers(t *testing.T) {
	reftest.Program(t, "python") // skip before training
	var tiny []folderCase
	chats := "chat:" + saveAs(t, t.TempDir(), "a.jsonl", strings.Repeat(chatLine("hi", "Ahoy there."), 20))
	others := "chat:" + saveAs(t, t.TempDir(), "b.jsonl", chatLine("hi", "Ahoy there.")+chatLine("who", "A small boat."))
	for _, name := range reftest.TinyModels {
		tiny = append(tiny, folderCase{name, tuningRun(t, downloaded(t, name), chats, 100, 2e-2), others})
	}
	vit := tuningRun(t, downloaded(t, "vit"), stripedImages(t, 10, 12), 10, 1e-2)
	vit.Model.Classes = 3
	byteGPT, _ := smallText(t)
	byteGPT.Model.Positions = 64
	text := "text:" + saveAs(t, t.TempDir(), "c.txt", "the cat sat\ton the café mat í.\n")
	tiny = append(tiny, folderCase{"vit", vit, stripedImages(t, 2, 12)}, folderCase{"byte GPT", &byteGPT, text})
	t.Run("tiny", func(t *testing.T) { checkInTransformers(t, tiny...) })
	t.Run("distilgpt2", func(t *testing.T) { // a base model, whose tokenizer files name no end token
		checkInTransformers(t, folderCase{"distilgpt2", tuningRun(t, reftest.Model(t, "distilgpt2"), chats, 8, 2e-4), others})
	})
}

// checkInTransformers checks that transformers loads each folder without complaint, computes the same loss, and stops
// after the same answer.
func checkInTransformers(t *testing.T, cases ...folderCase) {
	var args []string
	for _, c := range cases {
		c.run.Precision.Params = "fp32" // the default with a parent model
		cfg := savingPeer(t, c.run)
		if _, err := shoal.Run(t.Context(), cfg); err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		args = append(args, cfg.Out, c.data)
	}
	results := json.NewDecoder(bytes.NewReader(reftest.Python(t, "use_folder.py", args...)))
	for i, c := range cases {
		var theirs struct {
			Loss          float64
			Answer, DType string
			Stopped       bool
			Warnings      []string
		}
		if err := results.Decode(&theirs); err != nil {
			t.Fatal(err)
		}
		dir := args[2*i]
		loss := evalLoss(t, dir, "--data", c.data, "--other-data")
		t.Logf("%s: loss %.4f; transformers: %+v", c.name, loss, theirs)
		if !(math.Abs(loss-theirs.Loss) < 2e-4) || len(theirs.Warnings) > 0 || theirs.DType != "torch.float32" {
			t.Errorf("%s: transformers disagrees or complains", c.name)
		}
		if c.run.Data.Source != "chat" {
			continue
		}
		_, out, errs := chatWith(t, "hi", dir)
		errs = regexp.MustCompile("(?m)^loading the model.*\n").ReplaceAllString(errs, "")
		if !theirs.Stopped || out != theirs.Answer+"\n" || errs != "" {
			t.Errorf("%s: answers %q, %q", c.name, out, errs)
		}
	}
}
