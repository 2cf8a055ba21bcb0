package conn

import (
	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// Precopy records which connections the successor of an upgrade has a copy of.
type Precopy struct {
	Link *handover.Link
	Told []uint64 // by slot: the generation, a hash of the copy, and the flags below; 0 if there is no copy
}

// Flags in precopy.told.
const (
	ToldOnce    = 1 << iota
	ToldMembers // users, groups and permissions have not changed since
	ToldFlags   = iota
)

// Changed has a connection told of again, with its users and groups.
func (r *Records) Changed(slot uint32) { r.again(slot, 0) }

// Touched has a connection told of again, which has had input.
func (r *Records) Touched(slot uint32) { r.again(slot, ToldMembers) }

func (r *Records) again(slot uint32, but uint64) {
	if a := r.Precopy; a != nil && int(slot) < len(a.Told) && a.Told[slot] != 0 {
		a.Told[slot] = a.Told[slot]>>48<<48 | a.Told[slot]&but | ToldOnce
	}
}

// HangUp ends a socket of which a successor or a predecessor may have a copy: closing it
// would tell the client nothing.
func (r *Records) HangUp(slot uint32, fd int) {
	if a := r.Precopy; a != nil && int(slot) < len(a.Told) && a.Told[slot] != 0 {
		_ = unix.Shutdown(fd, unix.SHUT_RDWR)
		a.Link.Retain(fd)
	} else if r.Loop.Now() < r.SharedUntil {
		_ = unix.Shutdown(fd, unix.SHUT_RDWR)
	}
}
