//go:build !unix

package base

import "os"

func mapFile(*os.File, int64) []byte { return nil }
func unmap([]byte)                   {}
func readAhead([]byte, int64, int64) {}
