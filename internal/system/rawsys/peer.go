package rawsys

import (
	"net/netip"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Peer returns the address at the other end of a socket, which is not valid unless that is a connected IP socket.
// unix.Getpeername would allocate, make a second system call, and wake the runtime's monitor thread.
//
//go:noinline
func Peer(fd int) netip.Addr {
	var peer unix.RawSockaddrInet6
	size := uint32(unix.SizeofSockaddrInet6)
	_, _, errno := unix.RawSyscall(unix.SYS_GETPEERNAME, uintptr(fd), uintptr(unsafe.Pointer(&peer)), uintptr(unsafe.Pointer(&size)))
	switch {
	case errno != 0:
	case peer.Family == unix.AF_INET:
		return netip.AddrFrom4((*unix.RawSockaddrInet4)(unsafe.Pointer(&peer)).Addr)
	case peer.Family == unix.AF_INET6:
		return netip.AddrFrom16(peer.Addr).Unmap()
	}
	return netip.Addr{}
}
