// Package page writes measured tables into a marked section of a Markdown file.
package page

import (
	"bytes"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
)

const end = "<!-- end -->\n"

// begin returns the line that opens the section written by the command maker.
func begin(maker string) string { return fmt.Sprintf("<!-- tables of %s -->\n", maker) }

// Put replaces the content of maker's section. It fails if the page has no such section.
func Put(page []byte, maker string, tables []byte) ([]byte, error) {
	before, rest, ok := bytes.Cut(page, []byte(begin(maker)))
	_, after, ok2 := bytes.Cut(rest, []byte(end))
	if !ok || !ok2 {
		return nil, fmt.Errorf("no section for the tables: add the lines %q and %q", begin(maker), end)
	}
	return slices.Concat(before, []byte(begin(maker)), wrap(tables), []byte(end), after), nil
}

// Check returns an error unless file has a section for maker.
func Check(file, maker string) error {
	text, err := os.ReadFile(file)
	if err == nil {
		_, err = Put(text, maker, nil)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return nil
}

// Write is Put on a file.
func Write(file, maker string, tables []byte) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if text, err = Put(text, maker, tables); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return os.WriteFile(file, text, 0o644)
}

// Machine describes this machine, as in "2 cores of AMD EPYC, linux".
func Machine() string {
	cpu := runtime.GOARCH
	if text, err := os.ReadFile("/proc/cpuinfo"); err == nil { // Linux
		for line := range strings.Lines(string(text)) {
			if key, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(key) == "model name" {
				cpu = strings.TrimSpace(value)
			}
		}
	}
	return fmt.Sprintf("%d cores of %s, %s", runtime.NumCPU(), cpu, runtime.GOOS)
}

// wrap breaks lines of prose at 120 characters. Table rows cannot be broken.
func wrap(text []byte) (wrapped []byte) {
	const width = 120
	for line := range bytes.Lines(text) {
		for len(line) > width+1 && !bytes.ContainsRune(line, '|') {
			i := bytes.LastIndexByte(line[:width+1], ' ')
			if i < 0 {
				break
			}
			wrapped = fmt.Appendf(wrapped, "%s\n", line[:i])
			line = line[i+1:]
		}
		wrapped = append(wrapped, line...)
	}
	return wrapped
}

// Count formats a number and its noun, as in "1 peer" and "2 peers".
func Count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}
