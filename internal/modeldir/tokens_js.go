package modeldir

import "errors"

// A browser tab never opens a model folder, so the WebAssembly build omits the tokenizer and Jinja to stay small.
var errNoTokenizer = errors.New("a browser can't read a folder's tokenizer: run the model on a computer")

func (m *Model) loadTokenizer() (*codec, error)   { return nil, errNoTokenizer }
func (m *Model) loadTemplate() (*template, error) { return nil, errNoTokenizer }
