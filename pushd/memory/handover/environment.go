package handover

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// reloadedEnvironment returns the environment of this process, with the PUSHD_ settings that systemctl reload
// has saved, if any. Only systemd can read the unit's environment files, which may belong to root.
func reloadedEnvironment() []string {
	dir := os.Getenv("RUNTIME_DIRECTORY")
	if dir == "" {
		return os.Environ()
	}
	file := filepath.Join(dir, "environment")
	text, err := os.ReadFile(file)
	if err != nil || len(text) == 0 {
		return os.Environ()
	}
	_ = os.Remove(file) // a refused setting must not fail later upgrades
	isSetting := func(v string) bool { return strings.HasPrefix(v, "PUSHD_") }
	env := slices.DeleteFunc(os.Environ(), isSetting)
	for v := range strings.SplitSeq(string(text), "\x00") {
		if isSetting(v) {
			env = append(env, v)
		}
	}
	return env
}
