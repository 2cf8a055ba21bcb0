package osfile

import (
	"io/fs"
)

// InodeOf returns false, because Windows has no inodes.
func InodeOf(fs.FileInfo) (Inode, bool) { return Inode{}, false }
