//go:build plant

package upgrade

import (
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// passes kills the process at the steps of an upgrade that PUSHD_PLANT_DEATH names.
func passes(step string) {
	if slices.Contains(strings.Split(os.Getenv("PUSHD_PLANT_DEATH"), ","), step) {
		_ = unix.Kill(os.Getpid(), unix.SIGKILL)
		select {}
	}
}
