package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// tools holds the paths of the CUDA tools installed from PyPI.
type tools struct{ python, ptxas, nvdisasm string }

func findTools(venv string) (*tools, error) {
	t := &tools{python: filepath.Join(venv, "bin/python")}
	for name, at := range map[string]*string{"ptxas": &t.ptxas, "nvdisasm": &t.nvdisasm} {
		found, err := filepath.Glob(filepath.Join(venv, "lib/python*/site-packages/nvidia/*/bin", name))
		if err != nil || len(found) != 1 {
			return nil, fmt.Errorf("%s has no %s: run `make check-cuda` to install it", venv, name)
		}
		*at = found[0]
	}
	return t, nil
}

// cards returns the GPU generations that a module targets: A100, H100 and RTX 50, or only H100.
func cards(module string) []string {
	if strings.Contains(module, "sm90a") {
		return []string{"sm_90a"}
	}
	return []string{"sm_80", "sm_90", "sm_120"}
}

// assemble assembles a module as the GPU's driver would.
func (t *tools) assemble(ctx context.Context, module, card string) ([]*kernel, error) {
	cubin, err := os.CreateTemp("", "*.cubin")
	if err != nil {
		return nil, err
	}
	defer os.Remove(cubin.Name())
	if err := cubin.Close(); err != nil {
		return nil, err
	}
	_, stderrText, err := output(exec.CommandContext(ctx, t.ptxas, "-v", "-arch="+card, "-o", cubin.Name(), module))
	if err != nil {
		return nil, err
	}
	list, err := parseKernels(card, stderrText)
	if err != nil {
		return nil, fmt.Errorf("ptxas on %s for %s: %w", module, card, err)
	}
	code, _, err := output(exec.CommandContext(ctx, t.nvdisasm, "-c", cubin.Name()))
	if err != nil {
		return nil, err
	}
	loops := parseLoops(code)
	for _, k := range list {
		k.loop = loops[k.name]
	}
	return list, nil
}

// compareCompilers fails if NVRTC rejects a module's sources, or if its kernel signatures differ from clang's.
func (t *tools) compareCompilers(ctx context.Context, module string) error {
	ptx, err := os.ReadFile(module)
	if err != nil {
		return err
	}
	files, err := filepath.Glob("kernel/cuda/kernels/*.cu")
	if err != nil {
		return err
	}
	special := strings.Contains(module, "sm90a")
	var source strings.Builder
	for _, f := range files {
		if strings.HasSuffix(f, "_sm90a.cu") == special {
			fmt.Fprintf(&source, "#include %q\n", f)
		}
	}
	arch := strings.Replace(cards(module)[0], "sm", "compute", 1)
	cmd := exec.CommandContext(ctx, t.python, "scripts/checkcuda/nvrtc.py", arch)
	cmd.Stdin = strings.NewReader(source.String())
	other, _, err := output(cmd)
	if err != nil {
		return err
	}
	ours, theirs := signatures(string(ptx)), signatures(other)
	for name := range ours {
		if ours[name] != theirs[name] {
			return fmt.Errorf("%s: clang makes %s(%s), NVRTC %s(%s)", module, name, ours[name], name, theirs[name])
		}
	}
	if len(ours) == 0 || len(ours) != len(theirs) {
		return fmt.Errorf("%s: clang makes %d kernels, NVRTC %d", module, len(ours), len(theirs))
	}
	return nil
}

// output runs a tool and returns its stdout and stderr. An error includes both.
func output(cmd *exec.Cmd) (out, stderrText string, err error) {
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return "", "", fmt.Errorf("%s: %w\n%s%s", filepath.Base(cmd.Path), err, stdout.Bytes(), stderr.Bytes())
	}
	return stdout.String(), stderr.String(), nil
}
