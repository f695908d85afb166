package modeldir

import "errors"

// A tab has no model folders, so its download leaves out the tokenizer and Jinja.
var errNoTokenizer = errors.New("a browser can't read a folder's tokenizer: run the model on a computer")

func (m *Model) loadTokenizer() (*codec, error)   { return nil, errNoTokenizer }
func (m *Model) loadTemplate() (*template, error) { return nil, errNoTokenizer }
