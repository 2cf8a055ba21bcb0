package testlan

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// Disk is a small file system of its own.
type Disk struct {
	t   testing.TB
	dir string
}

func NewDisk(t testing.TB, dir, size string) *Disk {
	t.Helper()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size="+size); err != nil {
		t.Fatalf("mount %s: %v", dir, err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	return &Disk{t, dir}
}

// Grow makes room.
func (d *Disk) Grow(size string) {
	d.t.Helper()
	if err := syscall.Mount("tmpfs", d.dir, "tmpfs", syscall.MS_REMOUNT, "size="+size); err != nil {
		d.t.Fatalf("remount %s: %v", d.dir, err)
	}
}

// Fill takes all the room that is left on the disk of a folder; free gives it
// back.
func Fill(t testing.TB, dir string) (free func()) {
	t.Helper()
	name := filepath.Join(dir, "ballast")
	f, err := os.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for at, size := int64(0), int64(1<<30); size >= 1<<10; {
		if syscall.Fallocate(int(f.Fd()), 0, at, size) == nil {
			at += size
		} else {
			size /= 2
		}
	}
	return func() {
		_ = os.Remove(name)
		_ = durable.SyncDir(dir) // or a simulated power failure would bring the file back
	}
}
