// Package stall recognizes the requests that have waited in their sockets while the process did not run. Their
// publishers have probably retried on another node, so long ago that the fleet would deliver the messages again.
//
// The age of the input is not enough, because a node that slows a stream down also leaves input unread. Nor can the
// node tell whether a publisher has given up: the end of a connection arrives only after all its data.
package stall

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Long is shorter than the default time for which nodes recognize a message's ID.
const Long = 45 * time.Second

// history holds times since origin, or 0 if the event has not happened.
type history struct {
	ranAt     atomic.Int64
	resumedAt atomic.Int64 // the end of the last long stall
}

var (
	origin  = time.Now()
	process history
)

// Running notes that the process runs. Call it about once a second, or more often.
func Running() { process.running(int64(time.Since(origin))) }

// Stale reports whether a long stall has just ended, and the unread input of a TCP socket may be as old as Long.
// Call it before a read, because a read makes room for newer input.
func Stale(fd int) bool {
	return process.stalledLately(int64(time.Since(origin))) && unreadFor(fd) >= Long
}

func (h *history) running(now int64) {
	if h.overdue(now) {
		h.resumedAt.Store(now)
	}
	h.ranAt.Store(now)
}

func (h *history) overdue(now int64) bool {
	at := h.ranAt.Load()
	return at != 0 && now-at >= int64(Long)
}

// stalledLately does not wait for running to notice the stall, because a socket may be read first.
func (h *history) stalledLately(now int64) bool {
	if h.overdue(now) {
		return true
	}
	at := h.resumedAt.Load()
	return at != 0 && now-at < int64(Long)
}

// unreadFor estimates the age of a socket's oldest unread input, or returns 0 if there is none. The kernel knows only
// the age of the newest input, so all input since the last response, or since the handshake, counts as that old.
func unreadFor(fd int) time.Duration {
	if unread, err := unix.IoctlGetInt(fd, unix.SIOCINQ); err != nil || unread == 0 {
		return 0
	}
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0
	}
	return time.Duration(max(info.Last_data_recv, info.Last_data_sent)) * time.Millisecond
}
