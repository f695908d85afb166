//go:build !js

package report

import (
	"fmt"
	"os"
	"path/filepath"

	"shoal/internal/durable"
	"shoal/internal/reportdir"
)

// Write saves report.json, report.html and loss.svg in dir, creating it if needed and leaving other files alone. It
// replaces nothing until all three are safely on disk. report.json is put in place last, so a reader that sees it also
// sees the others. A file that has one of these names but is no report's gets .bak added to its name.
func (r Report) Write(dir string) (err error) {
	text, err := r.JSON()
	if err != nil {
		return fmt.Errorf("write report: %w", err)
	}
	page, err := r.HTML()
	if err != nil {
		return fmt.Errorf("write report: %w", err)
	}
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return fmt.Errorf("write report: cannot make the folder: %w", err)
	}
	files := []struct {
		name string
		data []byte
		temp string
	}{{name: "loss.svg", data: r.lossSVG()}, {name: "report.html", data: page}, {name: "report.json", data: text}}
	defer func() {
		for _, f := range files {
			if f.temp != "" {
				os.Remove(f.temp) // already renamed if all went well
			}
		}
	}()
	for i := range files {
		f := &files[i]
		if f.temp, err = durable.WriteBeside(filepath.Join(dir, f.name), f.data, 0o666); err != nil {
			return fmt.Errorf("write report: %w", err)
		}
	}
	if err := reportdir.MakeWay(dir, func(string) {}); err != nil {
		return fmt.Errorf("write report: %w", err)
	}
	for _, f := range files {
		if err := durable.Place(f.temp, filepath.Join(dir, f.name)); err != nil {
			return fmt.Errorf("write report: %w", err)
		}
	}
	return nil
}
