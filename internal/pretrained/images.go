package pretrained

import (
	"encoding/json"
	"io/fs"
	"slices"
)

// Classes returns a classifier's class names by label, or nil if config.json has none.
func Classes(fsys fs.FS) ([]string, error) {
	config, err := readConfig(fsys)
	if err != nil {
		return nil, err
	}
	names := classNames(config)
	return names, config.err
}

func classNames(c *object) (names []string) {
	byLabel := get(c, "id2label", map[int]string{})
	for label := range len(byLabel) {
		name, ok := byLabel[label]
		if !ok {
			c.fail("id2label has %d names, but none for label %d", len(byLabel), label)
		}
		names = append(names, name)
	}
	return names
}

// Normalization returns the mean and standard deviation for each channel. Both are 0.5 unless preprocessor_config.json
// says otherwise. A ViT's input for a pixel p is (p/255 - mean) / std. fsys may be nil.
func Normalization(fsys fs.FS, channels int) (mean, std []float32, err error) {
	c := &object{}
	if fsys != nil && has(fsys, PreprocessorFile) {
		if c, err = readObject(fsys, PreprocessorFile); err != nil {
			return nil, nil, err
		}
	}
	require(c, "do_rescale", true)
	require(c, "rescale_factor", float32(1.0/255))
	if !get(c, "do_normalize", true) {
		return make([]float32, channels), slices.Repeat([]float32{1}, channels), c.err
	}
	mean, std = perChannel(c, "image_mean", channels), perChannel(c, "image_std", channels)
	if slices.Contains(std, 0) {
		c.fail("image_std must not be 0")
	}
	return mean, std, c.err
}

// perChannel reads a key that has one number for all channels, or a list.
func perChannel(c *object, key string, channels int) []float32 {
	var list []float32
	if json.Unmarshal(c.keys[key], &list) != nil || list == nil {
		return slices.Repeat([]float32{get(c, key, float32(0.5))}, channels)
	}
	if len(list) != channels {
		c.fail("%s has %d values, but the model has %d channels", key, len(list), channels)
	}
	return list
}
