//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cublas

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"

	"shoal/kernel/cuda/internal/driver"
)

// ErrNotFound means that the machine has no cuBLAS, or none that can be loaded.
var ErrNotFound = errors.New("no cuBLAS here (searched the system paths, the CUDA toolkit, pip, conda and ollama)")

// files returns the library's file names, newest first. Each is paired with its dependency from the same folder.
func files() [][2]string {
	if runtime.GOOS == "windows" {
		return [][2]string{
			{"cublas64_13.dll", "cublasLt64_13.dll"}, {"cublas64_12.dll", "cublasLt64_12.dll"},
			{"cublas64_11.dll", "cublasLt64_11.dll"},
		}
	}
	return [][2]string{
		{"libcublas.so.13", "libcublasLt.so.13"}, {"libcublas.so.12", "libcublasLt.so.12"},
		{"libcublas.so.11", "libcublasLt.so.11"},
	}
}

// folders returns the folders to search, best first. "" stands for the system loader's search path.
func folders() []string {
	list := []string{""}
	add := func(root string, patterns ...string) {
		if root == "" {
			return
		}
		for _, p := range patterns {
			found, _ := filepath.Glob(filepath.Join(root, p))
			list = append(list, found...)
		}
	}
	toolkit := []string{"lib64", "targets/*/lib", "lib", "bin", "bin/x64"}
	add(os.Getenv("CUDA_HOME"), toolkit...)
	add(os.Getenv("CUDA_PATH"), toolkit...)
	add(os.Getenv("CONDA_PREFIX"), toolkit...)
	home, _ := os.UserHomeDir()
	for _, python := range []string{os.Getenv("VIRTUAL_ENV"), os.Getenv("CONDA_PREFIX"), filepath.Join(home, ".local"),
		"/usr/local", "/usr"} {
		for _, packages := range []string{"lib/python3*/site-packages", "lib/python3*/dist-packages", "Lib/site-packages"} {
			add(python, packages+"/nvidia/cublas/lib", packages+"/nvidia/cu1?/lib", packages+"/nvidia/cublas/bin",
				packages+"/torch/lib")
		}
	}
	if runtime.GOOS != "windows" {
		add("/", "usr/local/cuda*/lib64", "opt/cuda/lib64", "usr/local/lib/ollama/cuda_v*", "usr/lib/ollama/cuda_v*")
	}
	return list
}

// libraries yields every cuBLAS that can be loaded, with its path.
func libraries(yield func(library uintptr, path string) bool) {
	for _, folder := range folders() {
		for _, f := range files() {
			path := filepath.Join(folder, f[0])
			if folder != "" {
				if _, err := os.Stat(path); err != nil {
					continue
				}
				_, _ = driver.OpenLibrary(filepath.Join(folder, f[1])) // the loader may not search this folder
			}
			if library, err := driver.OpenLibrary(path); err == nil && !yield(library, path) {
				return
			}
		}
	}
}
