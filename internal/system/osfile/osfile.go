// Package osfile reads the properties of files that differ between operating systems.
package osfile

// Inode has the properties of a file that only Unix reports.
type Inode struct {
	Number, Links uint64
	UID, GID      int
}
