//go:build unix

package teewire

import (
	"golang.org/x/sys/unix"
)

// freeBytes returns the available bytes on the disk of dir.
func freeBytes(dir string) (int64, error) {
	var st unix.Statfs_t
	err := unix.Statfs(dir, &st)
	return int64(st.Bavail) * int64(st.Bsize), err
}
