//go:build unix

package durable

import (
	"io/fs"
	"os"
	"syscall"
)

// lock creates a temporary file, and waits until no other writer uses it. If the file cannot be opened, the write
// reports that. On a file system without locks, the write goes on without one.
func lock(temp string, perm fs.FileMode) (unlock func()) {
	for {
		f, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE, perm)
		if err != nil {
			return func() {}
		}
		unlock = func() {
			_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN) // a child process may have a copy of the descriptor
			_ = f.Close()                                   // nothing was written
		}
		if syscall.Flock(int(f.Fd()), syscall.LOCK_EX) != nil || !moved(f) {
			return unlock
		}
		unlock()
	}
}

// moved reports whether the previous writer has renamed or removed an open file.
func moved(f *os.File) bool {
	opened, err := f.Stat()
	if err != nil {
		return false
	}
	named, err := os.Stat(f.Name())
	return err != nil || !os.SameFile(opened, named)
}
