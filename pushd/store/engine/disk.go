package engine

import (
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/timing/pulse"
)

// The disk's free space is read every diskEvery, and a test write is made at every syncEvery-th
// reading. The NATS server does not report how long its own writes take.
const (
	diskEvery = time.Second
	syncEvery = 5
	syncQuick = 100 * time.Millisecond
)

// Disk is the state of the disk under the store.
type Disk struct {
	Free, Total int64
	Failed      bool          // the server has stopped writing
	Sync        time.Duration // of the last test write, or of the current one if that is longer
}

// diskWatch holds the latest measurements. Its lock is never held during I/O.
type diskWatch struct {
	mu      sync.Mutex
	last    Disk
	syncing time.Time // when the current test write began; zero without one
}

func (w *diskWatch) update(change func(*diskWatch)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change(w)
}

// Disk returns the latest measurements without touching the disk. It reports false before the first measurement.
func (r *Replica) Disk() (Disk, bool) {
	w := &r.disk
	w.mu.Lock()
	defer w.mu.Unlock()
	d := w.last
	if !w.syncing.IsZero() {
		d.Sync = max(d.Sync, time.Since(w.syncing))
	}
	return d, d.Total > 0
}

// watchDisk measures the disk until the engine ends. A store that gets no messages causes no test
// writes, unless the last one was slow.
func (r *Replica) watchDisk(dir string) {
	for n, tested := 0, int64(-1); ; n++ {
		var st unix.Statfs_t
		if unix.Statfs(dir, &st) == nil {
			r.disk.update(func(w *diskWatch) {
				w.last.Free, w.last.Total = int64(st.Bavail)*int64(st.Bsize), int64(st.Blocks)*int64(st.Bsize)
			})
		}
		if d, _ := r.Disk(); n%syncEvery == 0 && (r.storeBytes.Load() != tested || d.Sync > syncQuick) {
			tested = r.storeBytes.Load()
			r.disk.update(func(w *diskWatch) { w.syncing = time.Now() })
			testWrite(r.store.Dir)
			r.disk.update(func(w *diskWatch) { w.last.Sync, w.syncing = time.Since(w.syncing), time.Time{} })
		}
		if !r.ended.wait(pulse.After(diskEvery)) {
			return
		}
	}
}

// testWrite writes one block to disk. It ignores errors: the server reports a disk that refuses writes.
func testWrite(dir string) {
	f, err := os.Create(filepath.Join(dir, "sync-test"))
	if err != nil {
		return
	}
	defer f.Close()
	_ = os.Remove(f.Name())
	if _, err := f.Write(make([]byte, 4096)); err == nil {
		_ = f.Sync()
	}
}
