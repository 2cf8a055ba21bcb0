// Package build tells which build of pushfleet a program is.
package build

import "runtime/debug"

// Version is set by the linker: -X github.com/pushfleet/pushfleet/internal/system/build.Version=1.2.3.
var Version = "0.10.0-dev"

// Commit is what it was built from; "" if the builder did not write it down.
func Commit() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				return s.Value
			}
		}
	}
	return ""
}

// String is the version and where its commit is known, the beginning of that.
func String() string {
	if c := Commit(); len(c) >= 12 {
		return Version + " " + c[:12]
	}
	return Version
}
