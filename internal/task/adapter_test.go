package task

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"shoal/model"
	"shoal/model/lora"
	"shoal/runfile"
)

// Whichever layers an adapter has, the run gets exactly those.
func TestSelectLayers(t *testing.T) {
	random := rand.New(rand.NewPCG(4, 5))
	for _, kind := range []string{"gpt", "llama"} {
		run := runfile.Default()
		run.SetModel(kind)
		network, err := BuildModel(run.Model)
		if err != nil {
			t.Fatal(err)
		}
		for range 100 {
			weights, kinds, blocks := map[string]string{}, map[string]bool{}, map[string]bool{}
			chosen := func(set map[string]bool, key string, share float64) bool {
				if _, ok := set[key]; !ok {
					set[key] = random.Float64() < share
				}
				return set[key]
			}
			share := []float64{0.5, 1}[random.IntN(2)]
			for _, w := range lora.Tensors(network) {
				if at := inBlock.FindStringSubmatch(w.Name); w.Linear && chosen(kinds, at[2], 0.8) && chosen(blocks, at[1], share) {
					weights[w.Name] = ""
				}
			}
			if len(weights) == 0 {
				continue
			}
			run.LoRA = runfile.LoRA{Rank: 1, Alpha: 1}
			run.LoRA.Targets, run.LoRA.Blocks = selectLayers(network, weights, run.Model.Depth)
			m, err := lora.New(network.(model.LanguageModel),
				lora.Config{Rank: 1, Alpha: 1, Targets: run.LoRA.Layers(), Blocks: run.LoRA.Blocks})
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, u := range m.Units() {
				for _, p := range u.Params {
					if layer, ok := strings.CutSuffix(p.Name, lora.SuffixA); ok {
						got = append(got, layer+".weight")
					}
				}
			}
			if slices.Sort(got); !slices.Equal(got, slices.Sorted(maps.Keys(weights))) {
				t.Fatalf("%+v selects %v, want %v", run.LoRA, got, weights)
			}
		}
	}
}
