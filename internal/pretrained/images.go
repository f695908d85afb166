package pretrained

import (
	"encoding/json"
	"io/fs"
	"slices"

	"shoal/internal/family"
	"shoal/internal/jsonobj"
)

// Classes returns a classifier's class names by label, or nil if config.json has none.
func Classes(fsys fs.FS) ([]string, error) {
	config, err := readConfig(fsys)
	if err != nil {
		return nil, err
	}
	names := family.ClassNames(config)
	return names, config.Err
}

// Normalization returns the mean and standard deviation for each channel. Both are 0.5 unless preprocessor_config.json
// says otherwise. A ViT's input for a pixel p is (p/255 - mean) / std. fsys may be nil.
func Normalization(fsys fs.FS, channels int) (mean, std []float32, err error) {
	c := &jsonobj.Object{}
	if fsys != nil && has(fsys, PreprocessorFile) {
		if c, err = readObject(fsys, PreprocessorFile); err != nil {
			return nil, nil, err
		}
	}
	jsonobj.Require(c, "do_rescale", true)
	jsonobj.Require(c, "rescale_factor", float32(1.0/255))
	if !jsonobj.Get(c, "do_normalize", true) {
		return make([]float32, channels), slices.Repeat([]float32{1}, channels), c.Err
	}
	mean, std = perChannel(c, "image_mean", channels), perChannel(c, "image_std", channels)
	if slices.Contains(std, 0) {
		c.Fail("image_std must not be 0")
	}
	return mean, std, c.Err
}

// perChannel reads a key that has one number for all channels, or a list.
func perChannel(c *jsonobj.Object, key string, channels int) []float32 {
	var list []float32
	if json.Unmarshal(c.Keys[key], &list) != nil || list == nil {
		return slices.Repeat([]float32{jsonobj.Get(c, key, float32(0.5))}, channels)
	}
	if len(list) != channels {
		c.Fail("%s has %d values, but the model has %d channels", key, len(list), channels)
	}
	return list
}
