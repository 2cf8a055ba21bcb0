// Package filelock keeps a second process, or a second user in this process, out of a directory.
package filelock

import (
	"errors"
	"os"
	"syscall"
)

// ErrHeld is the error of Try if someone else has the lock.
var ErrHeld error = syscall.EWOULDBLOCK

// Lock is an exclusive lock of a file. It ends with Release, or with the process.
type Lock struct{ file *os.File }

// Try creates the file if necessary, and locks it without waiting.
func Try(path string) (*Lock, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = file.Close() // nothing was written
		return nil, err
	}
	return &Lock{file}, nil
}

// Release ends the lock. Closing the file would not be enough, because threads with their own descriptor table, and
// child processes before their exec, have copies of the descriptor.
func (l *Lock) Release() error {
	return errors.Join(syscall.Flock(int(l.file.Fd()), syscall.LOCK_UN), l.file.Close())
}
