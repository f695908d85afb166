package track

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"shoal/internal/durable"
)

// ownerFile holds the key of the run that logs directly to a folder.
const ownerFile = "shoal-run"

// tensorBoard writes event files. Each call to open starts a new file, because the previous file may end in the middle
// of a record.
type tensorBoard struct {
	dir    string
	file   string
	logged marks
}

func newTensorBoard(dir string) (*tensorBoard, error) {
	if strings.Contains(dir, "://") {
		return nil, errors.New("give a local folder, not a URL")
	}
	undo, err := durable.MakeFolder(dir)
	if err != nil {
		return nil, err
	}
	undo() // the run may never start
	return &tensorBoard{dir: dir}, nil
}

func (b *tensorBoard) open(r *run) (string, marks, error) {
	dir, err := b.folder(r.key)
	if err != nil {
		return "", nil, err
	}
	files := eventFiles(dir)
	b.logged = marks{}
	for _, path := range files {
		if err := readEvents(path, func(e message) { b.logged.advance(position(e)) }); err != nil {
			return "", nil, err
		}
	}
	// TensorBoard reads the files in the order of their names.
	b.file = filepath.Join(dir, fmt.Sprintf("events.out.tfevents.%010d.shoal.%04d", time.Now().Unix(), len(files)))
	if err := os.WriteFile(b.file, appendRecord(nil, versionEvent()), 0o666); err != nil {
		os.Remove(b.file)
		return "", nil, err
	}
	return dir, b.logged, b.writeOnce(hparamsEvent(r.params), textEvent("run_file", 0, verbatim(r.file)))
}

// folder returns the run's folder: b.dir, or a subfolder if another run has logged there. TensorBoard would draw two
// runs in one folder as one curve.
func (b *tensorBoard) folder(key string) (string, error) {
	if err := os.MkdirAll(b.dir, 0o777); err != nil {
		return "", err
	}
	owner, sub := filepath.Join(b.dir, ownerFile), filepath.Join(b.dir, "run-"+key)
	if len(eventFiles(b.dir))+len(eventFiles(sub)) == 0 {
		if err := writeFile(owner, os.O_CREATE|os.O_EXCL, []byte(key)); err != nil && !errors.Is(err, fs.ErrExist) {
			return "", err
		}
	}
	if text, _ := os.ReadFile(owner); string(text) == key {
		return b.dir, nil
	}
	return sub, os.MkdirAll(sub, 0o777)
}

func (b *tensorBoard) write(points []point) error {
	var records []byte
	for _, p := range points {
		records = appendRecord(records, scalarEvent(p))
	}
	return writeFile(b.file, os.O_APPEND, records)
}

func (b *tensorBoard) finish(r Result) error {
	var events []message
	facts := r.facts()
	for _, name := range sortedKeys(facts) {
		events = append(events, textEvent(name, r.Report.Steps, verbatim(facts[name])))
	}
	return b.writeOnce(events...)
}

// writeOnce writes the events that an earlier start of the run hasn't written.
func (b *tensorBoard) writeOnce(events ...message) error {
	var records []byte
	for _, e := range events {
		if b.logged.advance(position(e)) {
			records = appendRecord(records, e)
		}
	}
	return writeFile(b.file, os.O_APPEND, records)
}

// verbatim turns text into a Markdown code block.
func verbatim(text string) string { return "    " + strings.ReplaceAll(text, "\n", "\n    ") }

// eventFiles returns the paths of the event files in dir, sorted by name.
func eventFiles(dir string) (paths []string) {
	entries, _ := os.ReadDir(dir) // a missing folder has none
	for _, e := range entries {
		if !e.IsDir() && strings.Contains(e.Name(), "tfevents") {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths
}

func readEvents(path string, f func(event message)) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return readRecords(file, f)
}

func writeFile(path string, flag int, data []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY|flag, 0o666)
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	return errors.Join(err, file.Close())
}
