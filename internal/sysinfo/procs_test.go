package sysinfo

import (
	"runtime"
	"testing"
)

func TestSpareProcs(t *testing.T) {
	cores := Cores()
	first, second := SpareProcs(1), SpareProcs(2)
	if first(); Cores() != cores || runtime.GOMAXPROCS(0) != cores+2 {
		t.Errorf("%d cores and GOMAXPROCS %d, want %d cores and 2 spare", Cores(), runtime.GOMAXPROCS(0), cores)
	}
	if second(); runtime.GOMAXPROCS(0) != cores {
		t.Errorf("GOMAXPROCS is %d, want %d", runtime.GOMAXPROCS(0), cores)
	}
}
