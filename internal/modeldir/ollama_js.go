package modeldir

// addModelfile adds none, because a browser tab never saves a model.
func (c *companions) addModelfile(func(string)) {}
