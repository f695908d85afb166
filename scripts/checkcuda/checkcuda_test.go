package main

import (
	"strings"
	"testing"
)

// The inner loop is the innermost loop that multiplies, whatever loops surround, precede or follow it.
func TestInnerLoop(t *testing.T) {
	const code = `
.text.matmul:
        /*0000*/                   S2R R2, SR_TID.X ;
.L_x_3:
        /*0010*/                   FFMA R1, R2, R3, R1 ;
.L_x_0:
        /*0020*/                   LDS.128 R4, [R2] ;
        /*0030*/                   FFMA R1, R4.reuse, R5, R1 ;
        /*0040*/               @P1 BRA ` + "`(.L_x_1)" + ` ;
        /*0050*/                   FFMA R1, R6, R7, R1 ;
.L_x_1:
        /*0060*/              @!P0 BRA ` + "`(.L_x_0)" + ` ;
        /*0070*/              @!P2 BRA ` + "`(.L_x_3)" + ` ;
        /*0080*/                   EXIT ;
.L_x_2:
        /*0090*/                   BRA ` + "`(.L_x_2)" + `;
//--------------------- .text.fast_matmul --------------------------
.text.fast_matmul:
.L_x_4:
        /*0000*/                   LDSM.16.M88.4 R4, [R2] ;
        /*0010*/                   HMMA.16816.F32.BF16 R8, R4, R6, R8 ;
        /*0020*/                   HGMMA.64x128x16.F32.BF16 R24, gdesc[UR4], R24 ;
        /*0030*/              @!P0 BRA ` + "`(.L_x_4)" + ` ;
.text.add:
        /*0000*/                   FADD R1, R2, R3 ;
`
	loops := parseLoops(code)
	for name, want := range map[string]loop{"matmul": {5, 2}, "fast_matmul": {74, 72}, "add": {}} {
		if got, ok := loops[name]; !ok || got != want {
			t.Errorf("%s: %+v, want %+v", name, got, want)
		}
	}
}

func TestFaults(t *testing.T) {
	const stderrText = `ptxas info    : 0 bytes gmem
ptxas info    : Compiling entry function '%' for 'sm_80'
ptxas info    : Function properties for %
    16 bytes stack frame, 0 bytes spill stores, 0 bytes spill loads
ptxas info    : Used 122 registers, used 1 barriers, 49152 bytes smem, 388 bytes cmem[0]
`
	for _, tc := range []struct {
		name  string
		loop  loop
		fault string // part of the first error
		count int
	}{
		{"matmul_nn", loop{100, 85}, "16 bytes", 1},
		{"fast_matmul", loop{100, 84}, "16 bytes", 2},
		{"attention", loop{100, 10}, "16 bytes", 1},
		{"gelu", loop{}, "", 0},
	} {
		list, err := parseKernels("sm_80", strings.ReplaceAll(stderrText, "%", tc.name))
		if err != nil {
			t.Fatal(err)
		}
		k := list[0]
		k.loop = tc.loop
		if k.name != tc.name || k.registers != 122 || k.shared != 49152 {
			t.Errorf("%+v", k)
		}
		if f := k.faults(); len(f) != tc.count || tc.count > 0 && !strings.Contains(f[0].Error(), tc.fault) {
			t.Errorf("%s: %v", tc.name, f)
		}
	}
	if list, err := parseKernels("sm_80", "ptxas info    : 0 bytes gmem"); err == nil {
		t.Errorf("no kernels: %v", list)
	}
}

func TestSignatures(t *testing.T) {
	got := signatures(`.visible .entry add(
	.param .u64 .ptr .align 1 add_param_0,
	.param .f32 add_param_1
)
.entry none() {}`)
	if len(got) != 2 || got["add"] != "u64, f32" || got["none"] != "" {
		t.Errorf("%q", got)
	}
}
