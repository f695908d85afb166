package modeldir

import (
	"encoding/json"
	"fmt"

	"shoal/internal/pretrained"
)

// Advised returns s with the sampling settings of the model's generation_config.json, where it has them.
func (m *Model) Advised(s Sampling) (Sampling, error) {
	file := m.companions[pretrained.GenerationFile]
	if file == nil {
		return s, nil
	}
	keys := struct {
		Temperature *float64 `json:"temperature"`
		TopK        *int     `json:"top_k"`
		TopP        *float64 `json:"top_p"`
	}{&s.Temperature, &s.TopK, &s.TopP}
	err := json.Unmarshal(file, &keys)
	if err == nil {
		s.TopK = max(s.TopK, 0) // some programs write -1 for all
		err = s.Check()
	}
	if err != nil {
		return s, fmt.Errorf("%s: %v: mend or remove the file", pretrained.GenerationFile, err)
	}
	return s, nil
}
