package rawsys

import (
	"testing"

	"golang.org/x/sys/unix"
)

// Each call ends a thread, so the scheduler soon picks the main thread.
func TestOwnThreadIsNeverTheMainThread(t *testing.T) {
	for i := range 200 {
		tid := 0
		RunOnOwnThread(func() { tid = unix.Gettid() })
		if tid == 0 || tid == unix.Getpid() {
			t.Fatalf("call %d ran on thread %d of process %d", i, tid, unix.Getpid())
		}
	}
}
