//go:build unix

package osfile

import (
	"io/fs"
	"syscall"
)

// InodeOf returns false if the file has no inode.
func InodeOf(info fs.FileInfo) (Inode, bool) {
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return Inode{}, false
	}
	return Inode{Number: st.Ino, Links: uint64(st.Nlink), UID: int(st.Uid), GID: int(st.Gid)}, true
}
