package upgrade

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/build"
)

// versionTimeout limits the wait for another binary's version.
const versionTimeout = 10 * time.Second

// CheckPath refuses a switch from or to a binary that cannot link to this release, unless the node is
// alone. Release 0.2.0 does not state its version during a handover, so the binary is asked for it.
func CheckPath(binary string, alone bool) error {
	if alone {
		return nil
	}
	version := versionOf(binary)
	if build.CanLink(version, build.Version) {
		return nil
	}
	return fmt.Errorf("pushd %s and %s cannot run in one fleet: switch all nodes to release 0.3.0 first", version, build.Version)
}

// versionOf returns "" for a binary that does not run, which the handover reports.
func versionOf(binary string) string {
	ctx, cancel := context.WithTimeout(context.Background(), versionTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, "--version")
	cmd.WaitDelay = time.Second
	out, _ := cmd.Output()
	words := strings.Fields(string(out))
	if len(words) < 2 {
		return ""
	}
	return words[1]
}
