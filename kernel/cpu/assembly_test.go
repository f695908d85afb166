package cpu

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// avo allocates from all 32 AVX-512 registers, so an AVX2 function can use one by accident. It would pass every other
// test on a machine with AVX-512 and crash on a machine without.
func TestAVX2FunctionsNeedNoAVX512(t *testing.T) {
	avx512 := regexp.MustCompile(`\b(Z\d+|K[0-7]|[XY](1[6-9]|2\d|3[01]))\b|AVX512`)
	for _, file := range []string{"loops_amd64.s", "gemm/tiles_amd64.s"} {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		avx2 := 0
		// Include the comment above each function, where avo lists the extensions it requires.
		for function := range strings.SplitSeq(string(source), "\n// func ") {
			name, body, _ := strings.Cut(function, "(")
			if strings.Contains(name, "512") || !strings.Contains(body, "TEXT") {
				continue
			}
			avx2++
			if found := avx512.FindString(body); found != "" {
				t.Errorf("%s: %s uses %s, which needs AVX-512", file, name, found)
			}
		}
		if avx2 < 10 {
			t.Errorf("%s: found only %d AVX2 functions, want at least 10", file, avx2)
		}
	}
}
