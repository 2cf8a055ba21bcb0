package loops

import (
	"fmt"
	"runtime"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/handshake"
)

// reservedFiles is the number of descriptors that a process needs beside its client connections.
const reservedFiles = 512

// Fit returns the Config for the machine, and the default of conns.max. A size of 0 means one loop for each usable core.
func Fit(size int, unshare bool) (c Config, connsMax int64, err error) {
	if size <= 0 {
		size = min(runtime.NumCPU(), runtime.GOMAXPROCS(0)) // a CPU quota allows less than the cores
	}
	if size > push.LoopMax+1 {
		return c, 0, fmt.Errorf("cannot run %d event loops: the maximum is %d", size, push.LoopMax+1)
	}
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return c, 0, fmt.Errorf("descriptor limit: %w", err)
	}
	files := int64(min(limit.Cur, 1<<24))
	connsMax = files - min(reservedFiles, files/4)
	slots := min(connsMax+min(handshake.RefusedMax, files/16), push.SlotMax-1)
	if unshare {
		connsMax *= int64(size)
	}
	return Config{Size: size, Slots: int(slots), Unshare: unshare}, min(connsMax, 1<<24), nil
}
