package modeldir

import "errors"

func dataKind(string, bool) (string, error) { return "", errors.New("there are no files in a browser") }
