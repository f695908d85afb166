// Command neon writes the arm64 assembly of kernel/cpu/gemm: NEON tiles and a transposition. Registers are assigned by
// hand. kernel/cpu/generate.sh runs it with the output folder.
package main

import (
	"log"
	"os"

	"shoal/scripts/gen/internal/a64"
)

const (
	wideRows   = 6 // with four vectors per row: 24 accumulators of 32 registers, 4 for B, 4 for A
	narrowRows = 8 // with two vectors per row: 16 chains, which hide a latency of 4 cycles on four units
)

// writer writes functions.
type writer struct{ *a64.File }

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: neon FOLDER")
	}
	w := writer{a64.New("tiles_arm64", "gemm")}
	for rows := 1; rows <= wideRows; rows++ {
		w.tile(rows, 4)
	}
	for rows := 1; rows <= narrowRows; rows++ {
		w.tile(rows, 2)
	}
	w.transpose8()
	w.stripNN()
	w.stripNT()
	w.spin()
	if err := w.Save(os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

// pairs calls f for each pair among n vectors, with its index and byte offset.
func pairs(n int, f func(i, disp int)) {
	for i := 0; i < n; i += 2 {
		f(i, 16*i)
	}
}
