package upgrade

import (
	"context"
	"os/exec"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/system/build"
)

// versionTimeout limits the wait for another binary's version.
const versionTimeout = 10 * time.Second

// CheckRelease refuses a switch from or to a binary of a release before build.Oldest. who names the binary. isOldest says
// that the binary is of that release.
func CheckRelease(who, binary string) (isOldest bool, _ error) {
	version := versionOf(binary)
	return build.IsOldest(version), build.Check(who, version)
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
