// Package version identifies this build of Shoal.
package version

import (
	"fmt"
	"runtime"
	"runtime/debug"
)

// Version is this build's version; see Of. It never changes.
var Version = read()

func read() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "dev"
	}
	return Of(info)
}

// Of returns a build's version as one word. That is the module version if there is one, or else the commit (with
// "+dirty" if files were changed), or else "dev".
func Of(info *debug.BuildInfo) string {
	if v := info.Main.Version; v != "" && v != "(devel)" {
		return v
	}
	commit, dirty := "", ""
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			commit = s.Value[:min(12, len(s.Value))]
		case s.Key == "vcs.modified" && s.Value == "true":
			dirty = "+dirty"
		}
	}
	if commit == "" {
		return "dev"
	}
	return commit + dirty
}

// Long returns the text for `shoal version`: version, Go version and platform.
func Long() string {
	return fmt.Sprintf("shoal %s %s %s/%s", Version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}
