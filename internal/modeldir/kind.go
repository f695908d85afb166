//go:build !js

package modeldir

import (
	"errors"
	"strings"

	"shoal/internal/setting"
	"shoal/internal/source"
	"shoal/runfile"
)

// dataKind returns the data.source of files, which has one location per line. chats says that chats are expected.
func dataKind(files string, chats bool) (string, error) {
	kind, _ := runfile.CutSource(files)
	paths := strings.Split(files, "\n")
	switch {
	case files == "":
		return "", setting.Invalid("data", errors.New("name a file or folder to evaluate on"))
	case kind != "":
		return kind, nil
	case source.IsChat(paths), chats && source.IsRecords(paths):
		return "chat", nil
	}
	kind, err := source.Guess(paths)
	if err != nil {
		return "", setting.Invalid("", err)
	}
	return kind, nil
}
