//go:build !linux

package sysinfo

func yieldThread() {}
