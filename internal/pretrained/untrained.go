package pretrained

import (
	"io/fs"
	"math"
	"slices"

	"shoal/model"
)

// Likeness returns the largest cosine between a token's row in a language model's head and that of another token.
// Training pushes the rows of all tokens that never occur in the same direction, so theirs is close to 1. It returns 0
// if there is no such row.
func Likeness(fsys fs.FS, id int) (cosine float64) {
	const neighbors = 300 // on each side; special tokens and unused rows lie together
	var w Weights
	defer w.Close()
	stored, _ := w.openFiles(fsys) // Open reports any error
	names := append([]string{languageHead}, embeddings...)
	i := slices.IndexFunc(names, func(name string) bool { return len(stored[name].Shape) == 2 })
	if i < 0 || id >= stored[names[i]].Shape[0] {
		return 0
	}
	head := stored[names[i]]
	first, dim := max(0, id-neighbors), head.Shape[1]
	rows := make([]float32, (min(head.Shape[0], id+neighbors)-first)*dim)
	if len(rows) == 0 || head.read(first*dim, rows) != nil {
		return 0
	}
	own := rows[(id-first)*dim:][:dim]
	if dot(own, own) == 0 {
		return 1
	}
	for row := range slices.Chunk(rows, dim) {
		if square := dot(own, own) * dot(row, row); &row[0] != &own[0] && square > 0 {
			cosine = max(cosine, dot(own, row)/math.Sqrt(square))
		}
	}
	return cosine
}

func dot(a, b []float32) (sum float64) {
	for i := range a {
		sum += float64(a[i]) * float64(b[i])
	}
	return sum
}

// HeadOf returns the name of the parameter from which a language model computes its logits.
func HeadOf(m model.Model) (name string) {
	for _, u := range m.Units() {
		for _, p := range u.Params {
			if p.Name == languageHead || name == "" && slices.Contains(embeddings, bare(p.Name)) {
				name = p.Name
			}
		}
	}
	return name
}
