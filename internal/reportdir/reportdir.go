// Package reportdir tells the files of a report from a user's files that have the same names.
package reportdir

import (
	"io"
	"os"
	"path/filepath"
	"regexp"

	"shoal/internal/durable"
)

// Each file of a report begins like this, in every release.
var beginnings = []struct{ name, pattern string }{
	{"loss.svg", `^<svg .*>\n<rect .*>\n<g .*>\n<text .*>Loss</text>\n`},
	{"report.html", `<title>[^<]*Shoal run [^<]*</title>`},
	{"report.json", `(?s)^\{\n  "version": [0-9]+,\n.*  "run_id": .*  "strategy": `},
}

// MakeWay renames the files and links in dir that a report would replace, unless they are an earlier report's.
func MakeWay(dir string, notice func(string)) error {
	for _, f := range beginnings {
		path := filepath.Join(dir, f.name)
		if info, err := os.Lstat(path); err != nil || info.IsDir() || info.Mode().IsRegular() && begins(path, f.pattern) {
			continue
		}
		if err := durable.BackUp(path, "Shoal didn't write it, and the report needs its name", notice); err != nil {
			return err
		}
	}
	return nil
}

func begins(path, pattern string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	start, err := io.ReadAll(io.LimitReader(f, 16<<10))
	return err == nil && regexp.MustCompile(pattern).Match(start)
}
