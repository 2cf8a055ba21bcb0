//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCoreLimitOfZeroKeepsMemoryOutOfDumps(t *testing.T) {
	t.Parallel()
	p := serving(t, launchAt(t, script(t, "ulimit -c 0; echo 0x33 >/proc/self/coredump_filter; exec "+filepath.Join(bin, "pushd")+` "$@"`), "--loops", "1"))
	filter, err := os.ReadFile(fmt.Sprintf("/proc/%d/coredump_filter", p.Cmd.Process.Pid))
	if err != nil || strings.Trim(string(filter), "0\n") != "" {
		t.Errorf("coredump_filter is %q (%v), want 0", filter, err)
	}
}
