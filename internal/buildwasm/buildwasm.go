// Package buildwasm builds the browser's peer from this module's source, and compresses it.
package buildwasm

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"shoal/internal/durable"
	"shoal/wasm/web"
)

// ErrNoSource is returned when Shoal's source or the go command is unavailable.
var ErrNoSource = errors.New("shoal's source or the go command is missing: run this in a checkout, with Go installed")

// libp2p's secp256k1 has a table that would be a tenth of the download. It only speeds up a kind of key that no peer
// has. With this tag, that package computes without the table. But the linker keeps it, so blankTable clears it.
const tag = "tinygo"

func blankTable(ctx context.Context, root string, peer []byte) error {
	dir, err := goTool(ctx, root, "list", "-f", "{{.Dir}}", "github.com/decred/dcrd/dcrec/secp256k1/v4")
	if err != nil {
		return err
	}
	text, err := os.ReadFile(filepath.Join(dir, "compressedbytepoints.go"))
	if err != nil {
		return err
	}
	_, table, _ := bytes.Cut(text, []byte(`compressedBytePoints = "`))
	table, _, _ = bytes.Cut(table, []byte(`"`))
	if at := bytes.Index(peer, table); at >= 0 {
		copy(peer[at:], make([]byte, len(table)))
	}
	return nil
}

// A Packer compresses the peer into a file with an added extension.
type Packer struct {
	Ending string // as in ".gz"
	Level  int    // a file of another level is compressed again
	Pack   func([]byte) ([]byte, error)
}

// Gzip returns a Packer that every browser supports. level is a compress/gzip level.
func Gzip(level int) Packer {
	return Packer{".gz", level, func(data []byte) ([]byte, error) {
		var b bytes.Buffer
		z, err := gzip.NewWriterLevel(&b, level) // its header has no name and no time
		if err == nil {
			_, err = z.Write(data)
		}
		if err == nil {
			err = z.Close()
		}
		return b.Bytes(), err
	}}
}

// Build builds the peer into the folder out. It writes shoal-HASH.wasm with each Packer's extension, Go's wasm_exec.js,
// and web.Script. Compressed files from an identical earlier build are reused, and files from other builds are removed.
// Build returns the peer's size in bytes, uncompressed and by extension.
func Build(ctx context.Context, out string, packers ...Packer) (size int, packed map[string]int, err error) {
	root, err := Source(ctx)
	if err != nil {
		return 0, nil, err
	}
	dir, err := os.MkdirTemp("", "shoal-wasm-")
	if err != nil {
		return 0, nil, err
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "shoal.wasm")
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-tags", tag, "-ldflags=-s -w", "-o", file, "./wasm")
	cmd.Dir, cmd.Env = root, append(os.Environ(), "GOOS=js", "GOARCH=wasm", "CGO_ENABLED=0")
	if said, err := cmd.CombinedOutput(); err != nil {
		return 0, nil, fmt.Errorf("go build for the browser: %w: %s", err, bytes.TrimSpace(said))
	}
	data, err := os.ReadFile(file)
	if err == nil {
		err = blankTable(ctx, root, data)
	}
	if err != nil {
		return 0, nil, err
	}
	goroot, err := goTool(ctx, root, "env", "GOROOT")
	if err != nil {
		return 0, nil, err
	}
	script, err := os.ReadFile(filepath.Join(goroot, "lib", "wasm", "wasm_exec.js"))
	if err != nil {
		return 0, nil, err
	}
	name := fmt.Sprintf("shoal-%x.wasm", sha256.Sum256(data))[:len("shoal-")+16] + ".wasm"
	if err := clear(out, name); err != nil {
		return 0, nil, err
	}
	packed = map[string]int{}
	for _, p := range packers {
		if packed[p.Ending], err = p.into(filepath.Join(out, name+p.Ending), data); err != nil {
			return 0, nil, err
		}
	}
	if err := os.WriteFile(filepath.Join(out, "wasm_exec.js"), script, 0o644); err != nil {
		return 0, nil, err
	}
	// The script is written last, because its presence marks the build as complete.
	err = os.WriteFile(filepath.Join(out, web.Script), fmt.Appendf(nil, "export const wasm = %q;\n", name), 0o644)
	return len(data), packed, err
}

// into compresses data into file unless that is done already, and returns its size in bytes.
func (p Packer) into(file string, data []byte) (int, error) {
	record := filepath.Join(filepath.Dir(file), ".level"+p.Ending) // the dot keeps it out of the program
	made := func(size int) []byte { return fmt.Appendln(nil, filepath.Base(file), p.Level, size) }
	if info, err := os.Stat(file); err == nil && durable.Has(record, made(int(info.Size()))) {
		return int(info.Size()), nil
	}
	b, err := p.Pack(data)
	if err != nil {
		return 0, err
	}
	part := file + ".part" // so that an interrupted build leaves no file that looks complete
	if err := os.WriteFile(part, b, 0o644); err != nil {
		return 0, err
	}
	return len(b), errors.Join(os.Rename(part, file), os.WriteFile(record, made(len(b)), 0o644))
}

// clear creates the folder out and removes the files of all builds except name.
func clear(out, name string) error {
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	old, err := filepath.Glob(filepath.Join(out, "shoal-*.wasm*"))
	if err != nil {
		return err
	}
	for _, file := range append(old, filepath.Join(out, web.Script)) {
		if base := filepath.Base(file); strings.HasPrefix(base, name) && !strings.HasSuffix(base, ".part") {
			continue
		}
		if err := os.Remove(file); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Possible reports whether this process runs in Shoal's source, with Go installed. It starts no program.
func Possible() bool {
	if _, err := exec.LookPath("go"); err != nil {
		return false
	}
	dir, _ := os.Getwd() // if that fails, only "." is tried
	for ; ; dir = filepath.Dir(dir) {
		if text, err := os.ReadFile(filepath.Join(dir, "go.mod")); err == nil {
			return slices.Contains(strings.Split(strings.ReplaceAll(string(text), "\r", ""), "\n"), "module shoal")
		}
		if dir == filepath.Dir(dir) {
			return false
		}
	}
}

// Source returns the module's folder.
func Source(ctx context.Context) (string, error) {
	dir, err := goTool(ctx, "", "list", "-m", "-f", "{{.Path}} {{.Dir}}", "shoal")
	path, root, _ := strings.Cut(dir, " ")
	if err != nil || path != "shoal" || root == "" {
		return "", ErrNoSource
	}
	return root, nil
}

func goTool(ctx context.Context, dir string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = dir
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w", args[0], err)
	}
	return strings.TrimSpace(string(out)), nil
}
