package modeldir

import (
	"encoding/json"
	"strings"
	"testing"

	"shoal/runfile"
)

// Other programs must either read a correct description of the model or not recognise its type.
func TestModelConfig(t *testing.T) {
	for _, c := range []struct {
		model runfile.Model
		want  string
	}{
		{runfile.Model{Type: "vit"}, `{"model_type":"shoal-vit"`},
		{runfile.Model{Type: "gpt", Vocab: 256},
			`{"model_type":"gpt2","architectures":["GPT2LMHeadModel"],"vocab_size":256,` +
				`"activation_function":"gelu_new","tie_word_embeddings":true,"bos_token_id":null,"eos_token_id":null`},
		{runfile.Model{Type: "gpt", Vocab: 50257},
			`{"model_type":"gpt2","architectures":["GPT2LMHeadModel"],"vocab_size":50257,` +
				`"activation_function":"gelu_new","tie_word_embeddings":true`},
	} {
		text, err := json.Marshal(describeModel(c.model))
		if err != nil || !strings.HasPrefix(string(text), c.want+`,"shoal_run_file"`) {
			t.Errorf("%s, %v; want %s", text, err, c.want)
		}
	}
	old := Config{ModelType: "vit"}
	if err := old.agrees(runfile.Model{Type: "vit"}); err != nil {
		t.Errorf("a model of the first release: %v", err)
	}
}
