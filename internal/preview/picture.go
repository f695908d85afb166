package preview

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"image"
	"image/color"
	"image/jpeg"
	"image/png"
	"slices"
	"strconv"

	"golang.org/x/image/draw"

	"shoal/internal/generate"
	"shoal/internal/source"
	"shoal/internal/task"
	"shoal/kernel"
	"shoal/model"
	"shoal/report"
)

const (
	heldOutPictures = 6
	thumbnailSide   = 96 // pixels
)

// pictures is the quiz for a vision model.
type pictures struct {
	task   *task.Task
	model  model.Model
	items  []report.Preview
	inputs [][]float32
}

func newPictures(t *task.Task, m model.Model, paths []string) (quiz, error) {
	q, shape := &pictures{task: t, model: m}, t.Run.Model
	for _, path := range paths {
		pixels, err := source.Picture(path, shape.Image, shape.Channels)
		if err != nil {
			return nil, wrongPrompt(fmt.Errorf("%w: this model classifies images, so give a picture's file", err))
		}
		q.add(pixels, t.ImageInput(pixels), "")
	}
	for i, n := 0, heldOutPictures; len(paths) == 0 && i < min(n, t.Eval.Len()); i++ {
		at := i
		if t.Classes != nil { // folders of pictures may be sorted by class
			at *= max(1, t.Eval.Len()/n)
		}
		pixels, sample, err := t.HeldOutPicture(at)
		if err != nil {
			return nil, errors.New("the held-out samples can't be read") // err may name a path
		}
		q.add(pixels, sample.Floats, q.class(sample.Labels[0]))
	}
	return q, nil
}

func (q *pictures) add(pixels []byte, input []float32, expected string) {
	shape := q.task.Run.Model
	q.items = append(q.items, report.Preview{Picture: thumbnail(pixels, shape.Image, shape.Channels), Expected: expected})
	q.inputs = append(q.inputs, input)
}

func (q *pictures) class(label int32) string {
	if names := q.task.Classes; label >= 0 && int(label) < len(names) {
		return names[label]
	}
	return strconv.Itoa(int(label))
}

// thumbnail returns pixels, (channels, side, side), as a data URL that report.Previews.Clean accepts.
func thumbnail(pixels []byte, side, channels int) string {
	img, plane := image.NewRGBA(image.Rect(0, 0, side, side)), side*side
	for i := range plane {
		c := color.RGBA{pixels[i], pixels[i], pixels[i], 255}
		if channels == 3 {
			c.G, c.B = pixels[plane+i], pixels[2*plane+i]
		}
		img.SetRGBA(i%side, i/side, c)
	}
	if side > thumbnailSide {
		small := image.NewRGBA(image.Rect(0, 0, thumbnailSide, thumbnailSide))
		draw.BiLinear.Scale(small, small.Rect, img, img.Rect, draw.Src, nil)
		img = small
	}
	var b bytes.Buffer
	_ = png.Encode(&b, img) // a buffer never fails
	url := "data:image/png;base64," + base64.StdEncoding.EncodeToString(b.Bytes())
	for quality := 80; len(url) > report.MaxPreviewPicture && quality > 0; quality -= 15 {
		b.Reset()
		_ = jpeg.Encode(&b, img, &jpeg.Options{Quality: quality})
		url = "data:image/jpeg;base64," + base64.StdEncoding.EncodeToString(b.Bytes())
	}
	return url
}

func (q *pictures) questions() []report.Preview { return q.items }

func (q *pictures) open(dev kernel.Device, params map[string]kernel.Buffer, _ generate.Base, _ bool) (answer, func()) {
	return func(ctx context.Context, i int, _ func() bool) (string, error) {
		b := &model.Batch{N: 1, Floats: slices.Clone(q.inputs[i]), Labels: []int32{0}}
		model.EncodeBatch(q.model, b)
		in := model.UploadBatch(dev, b)
		defer in.Free(dev)
		c := model.NewCtx(dev, in)
		var x kernel.Buffer
		defer func() { dev.Free(x) }()
		guess := []int32{0}
		for _, stage := range q.model.Stages() {
			if ctx.Err() != nil {
				return "", context.Cause(ctx)
			}
			var p []kernel.Buffer
			for _, name := range stage.Params {
				p = append(p, params[name])
			}
			y := stage.Layer.Forward(c, p, x)
			if best := c.Predictions(); !best.None() {
				if err := dev.Download(kernel.Bytes(guess), best); err != nil {
					return "", err
				}
			}
			c.EndCall()
			c.Drop()
			dev.Free(x)
			x = y
		}
		return q.class(guess[0]), dev.Sync()
	}, func() {}
}
