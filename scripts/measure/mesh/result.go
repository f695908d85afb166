package mesh

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"shoal/internal/median"
)

// result holds the measurements of one part.
type result struct {
	Where      string // machine and program
	Theirs     string // Python and PyTorch versions; empty if only Shoal was measured
	Parameters int64
	Batch      int // samples per step, over all processes
	Steps      int // steps per turn
	Sides      []*side
	Bare       int64 // peak memory in bytes of a peer with a tiny model
	BareBase   int64 // peak memory in bytes of a PyTorch process without a model
}

// side holds the measurements of one contender. Per-step figures are averages over a turn.
type side struct {
	Name      string
	Processes int
	Threads   int       // per process
	Seconds   []float64 // wall time per step, by round
	CPU       []float64 // CPU seconds per step over all processes, by round
	Bytes     float64   // sent per process and step, including all overhead
	Packed    float64   // Bytes with packing on; 0 if not measured
	Memory    int64     // peak bytes of the largest process
}

// turn holds the measurements of one turn.
type turn struct {
	seconds float64 // wall time per step
	cpu     float64 // CPU seconds per step over all processes
	bytes   float64 // sent per process and step
	memory  int64   // peak bytes of the largest process
}

func (s *side) add(t turn) {
	s.Seconds, s.CPU = append(s.Seconds, t.seconds), append(s.CPU, t.cpu)
	s.Bytes, s.Memory = t.bytes, max(s.Memory, t.memory)
}

// faster returns the median speedup of s over other.
func (s *side) faster(other *side) float64 {
	ratios := make([]float64, min(len(s.Seconds), len(other.Seconds)))
	for i := range ratios {
		ratios[i] = other.Seconds[i] / s.Seconds[i]
	}
	return median.Of(ratios)
}

// load reads earlier results. A missing file is not an error.
func load(file string) (map[string]*result, error) {
	results := map[string]*result{}
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return results, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &results)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w; remove it to start over", file, err)
	}
	return results, nil
}

func save(file string, results map[string]*result) error {
	text, err := json.MarshalIndent(results, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o777); err != nil {
		return err
	}
	return os.WriteFile(file, text, 0o666)
}
