package family

import (
	"cmp"
	"encoding/json"
	"math"
	"strconv"
	"strings"

	"shoal/internal/jsonobj"
	"shoal/model/llama"
)

const originalPositions = "original_max_position_embeddings"

// inner returns the object under a key. It is empty if there is none.
func inner(c *jsonobj.Object, key string) *jsonobj.Object {
	return &jsonobj.Object{Name: c.Name + ": " + key, Keys: jsonobj.Get(c, key, map[string]json.RawMessage{})}
}

// ropeKeys returns rope_scaling of transformers 4, or rope_parameters of version 5.
func ropeKeys(c *jsonobj.Object) *jsonobj.Object {
	if c.Has("rope_scaling") {
		return inner(c, "rope_scaling")
	}
	return inner(c, "rope_parameters")
}

// readRoPE reads the RoPE keys from rope, and from the config c around it. theta is the default base.
func readRoPE(c, rope *jsonobj.Object, m *Shape, theta float64) {
	jsonobj.Require(c, "rope_interleaved", false)
	if rope.Has("full_attention") {
		rope.Fail("settings for each layer type are not supported for this type of model: choose another model")
	}
	const partial = "partial_rotary_factor"
	if share := jsonobj.Positive(rope, partial, jsonobj.Positive(c, partial, 1.0)); share != 1 {
		m.RopeShare = share
	}
	m.RopeTheta = jsonobj.Positive(rope, "rope_theta", jsonobj.Positive(c, "rope_theta", theta))
	original := func() int {
		return jsonobj.Positive(c, originalPositions, jsonobj.Positive(rope, originalPositions, m.Positions))
	}
	switch m.RopeScaling = jsonobj.Get(rope, "rope_type", jsonobj.Get(rope, "type", "default")); m.RopeScaling {
	case "default":
		m.RopeScaling = "none"
	case "linear":
		m.RopeFactor = jsonobj.Positive(rope, "factor", 0.0)
	case "llama3":
		m.RopeFactor, m.RopePositions = jsonobj.Positive(rope, "factor", 0.0), original()
		m.RopeLowFreq = jsonobj.Positive(rope, "low_freq_factor", 0.0)
		m.RopeHighFreq = jsonobj.Positive(rope, "high_freq_factor", 0.0)
	case "yarn":
		m.RopePositions = original()
		m.RopeFactor = jsonobj.Positive(rope, "factor", float64(m.Positions)/float64(m.RopePositions))
		m.RopeLowFreq, m.RopeHighFreq = jsonobj.Positive(rope, "beta_slow", 1.0), jsonobj.Positive(rope, "beta_fast", 32.0)
		m.RopeGain = jsonobj.Get(rope, "attention_factor", 0.0)
		jsonobj.Require(rope, "truncate", true)
		jsonobj.Require(rope, "mscale_all_dim", 0.0)
	case "longrope", "su": // its first name
		m.RopeScaling, m.RopePositions = "longrope", jsonobj.Positive(c, originalPositions, 4096)
		jsonobj.Require(rope, "factor", float64(m.Positions)/float64(m.RopePositions))
		m.RopeShort, m.RopeLong = readFactors(rope, "short_factor"), readFactors(rope, "long_factor")
		m.RopeGain = jsonobj.Get(rope, "attention_factor", 0.0)
	default:
		rope.Fail("rope_type is %.40q, but only default, linear, llama3, yarn and longrope are supported: "+
			"choose another model", m.RopeScaling)
	}
	c.Err = cmp.Or(c.Err, rope.Err)
}

func readFactors(rope *jsonobj.Object, key string) string {
	var words []string
	for _, x := range jsonobj.Get(rope, key, []float64{}) {
		words = append(words, strconv.FormatFloat(x, 'g', -1, 64))
	}
	text := strings.Join(words, " ")
	if Factors(text) == nil {
		rope.Fail("%s must be a list of positive numbers", key)
	}
	return text
}

// Factors returns the numbers in the text of model.rope_short or model.rope_long, or nil unless all are positive.
func Factors(text string) (list []float64) {
	for word := range strings.FieldsSeq(text) {
		x, err := strconv.ParseFloat(word, 64)
		if err != nil || !(x > 0 && x <= math.MaxFloat32) {
			return nil
		}
		list = append(list, x)
	}
	return list
}

func writeFactors(text string) (list []json.Number) {
	for _, x := range Factors(text) {
		list = append(list, Float(x))
	}
	return list
}

func writeScaling(m Shape) (keys map[string]any) {
	switch m.RopeScaling {
	case "linear":
		return map[string]any{"rope_type": "linear", "type": "linear", "factor": Float(m.RopeFactor)}
	case "llama3":
		return map[string]any{"rope_type": "llama3", "factor": Float(m.RopeFactor), originalPositions: m.RopePositions,
			"low_freq_factor": Float(m.RopeLowFreq), "high_freq_factor": Float(m.RopeHighFreq)}
	case "yarn":
		keys = map[string]any{"rope_type": "yarn", "factor": Float(m.RopeFactor), originalPositions: m.RopePositions,
			"beta_slow": Float(m.RopeLowFreq), "beta_fast": Float(m.RopeHighFreq)}
	case "longrope":
		keys = map[string]any{"type": "longrope", "short_factor": writeFactors(m.RopeShort),
			"long_factor": writeFactors(m.RopeLong), "factor": Float(float64(m.Positions) / float64(m.RopePositions))}
	}
	if keys != nil && m.RopeGain != 0 {
		keys["attention_factor"] = Float(m.RopeGain)
	}
	return keys
}

func buildScaling(m Shape) llama.RopeScaling {
	s := llama.RopeScaling{Type: m.RopeScaling, Factor: m.RopeFactor, LowFreqFactor: m.RopeLowFreq,
		HighFreqFactor: m.RopeHighFreq, OriginalPositions: m.RopePositions, Gain: m.RopeGain}
	switch m.RopeScaling {
	case "", "none":
		return llama.RopeScaling{}
	case "longrope":
		s.Factor, s.Divisors = max(1, float64(m.Positions)/float64(m.RopePositions)), new(Factors(m.RopeShort))
	}
	return s
}
