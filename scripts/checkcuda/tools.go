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
type tools struct{ python, ptxas, ptxas12, nvdisasm string }

func findTools(venv string) (*tools, error) {
	t := &tools{python: filepath.Join(venv, "bin/python")}
	for name, at := range map[string]*string{
		"cu13/bin/ptxas": &t.ptxas, "cu13/bin/nvdisasm": &t.nvdisasm, "cuda_nvcc/bin/ptxas": &t.ptxas12,
	} {
		found, err := filepath.Glob(filepath.Join(venv, "lib/python*/site-packages/nvidia", name))
		if err != nil || len(found) != 1 {
			return nil, fmt.Errorf("%s has no %s: run `make check-cuda` to install it", venv, name)
		}
		*at = found[0]
	}
	return t, nil
}

// cards returns the GPU generations that a module targets. NVRTC compiles for the first.
func cards(module string) []string {
	switch {
	case strings.Contains(module, "sm90a"):
		return []string{"sm_90a"} // H100
	case strings.Contains(module, "sm60"):
		return []string{"sm_75", "sm_60", "sm_61", "sm_70"} // T4 and RTX 20, P100, GTX 10, V100
	}
	return []string{"sm_80", "sm_86", "sm_90", "sm_120"} // A100, RTX 30, H100, RTX 50
}

// dropped reports whether a generation needs the assembler of CUDA 12. That comes without a disassembler, so the loops
// of its kernels are unknown.
func dropped(card string) bool { return card == "sm_60" || card == "sm_61" || card == "sm_70" }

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
	ptxas := t.ptxas
	if dropped(card) {
		ptxas = t.ptxas12
	}
	_, stderrText, err := output(exec.CommandContext(ctx, ptxas, "-v", "-arch="+card, "-o", cubin.Name(), module))
	if err != nil {
		return nil, err
	}
	list, err := parseKernels(card, stderrText)
	if err != nil {
		return nil, fmt.Errorf("ptxas on %s for %s: %w", module, card, err)
	}
	if dropped(card) {
		return list, nil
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
	special, old := strings.Contains(module, "sm90a"), strings.Contains(module, "sm60")
	var source strings.Builder
	for _, f := range files {
		if strings.HasSuffix(f, "_sm90a.cu") == special && !(old && strings.HasSuffix(f, "_bf16.cu")) {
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
