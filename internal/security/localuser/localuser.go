// Package localuser identifies the Unix user at the other end of a TCP connection on loopback.
package localuser

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// ProxyHeaders returns the names of the headers that proxies add.
func ProxyHeaders() []string {
	return []string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-IP"}
}

// CheckDirect returns an error for a request that a proxy has forwarded. The user at the other end of its connection
// is the proxy's, and says nothing about the sender.
func CheckDirect(h http.Header) error {
	for _, name := range ProxyHeaders() {
		if len(h.Values(name)) > 0 {
			return fmt.Errorf("a request that a proxy has forwarded (header %s) needs a token", name)
		}
	}
	return nil
}

// CheckPrivileged returns an error unless the other end belongs to a user for which IsPrivileged is true.
func CheckPrivileged(c net.Conn) error {
	uid, err := UID(c)
	switch {
	case err != nil:
		return fmt.Errorf("cannot identify the local user of this connection (%w)", err)
	case IsPrivileged(uid):
		return nil
	case uid == os.Geteuid():
		return fmt.Errorf("the user ID %d stands for every user from outside a user namespace, so it has no rights without a token", uid)
	}
	return errors.New("without a token, this request is allowed only for root and the user that runs this server")
}

// IsPrivileged reports whether a peer's user ID is root's or that of this process. The overflow ID never is, because
// the kernel reports it for every user that has no ID in this user namespace.
func IsPrivileged(uid int) bool { return (uid == 0 || uid == os.Geteuid()) && uid != overflowUID() }

func overflowUID() int {
	const kernelDefault = 65534
	text, _ := os.ReadFile("/proc/sys/kernel/overflowuid") // a sandbox may hide the file
	uid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return kernelDefault
	}
	return uid
}

// The kernel's form of questions about one socket, sock_diag(7).
const (
	diagByFamily = 20 // SOCK_DIAG_BY_FAMILY
	diagHead     = unix.SizeofNlMsghdr
	diagAsk      = 56 // struct inet_diag_req_v2
	diagState    = 1  // idiag_state in struct inet_diag_msg
	diagUID      = 64 // idiag_uid
	diagInode    = 68 // idiag_inode
)

var errPeerClosed = errors.New("the caller closed the connection without waiting for the response")

// UID asks the kernel which user owns the other end of a connection.
func UID(c net.Conn) (int, error) {
	from, err := netip.ParseAddrPort(c.RemoteAddr().String())
	to, err2 := netip.ParseAddrPort(c.LocalAddr().String())
	if err := errors.Join(err, err2); err != nil {
		return 0, err
	}
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return 0, fmt.Errorf("netlink: %w", err)
	}
	defer unix.Close(fd)
	patience := unix.NsecToTimeval(int64(time.Second))
	if err := unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &patience); err != nil {
		return 0, err
	}
	if err := unix.Sendto(fd, question(from, to), 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return 0, err
	}
	answer := make([]byte, 4096)
	n, _, err := unix.Recvfrom(fd, answer, 0)
	if err != nil {
		return 0, err
	}
	if n < diagHead+diagInode+4 || binary.NativeEndian.Uint16(answer[4:]) != diagByFamily {
		return 0, errors.New("the socket no longer exists, or the kernel module tcp_diag is not available") // the kernel's answer is the same
	}
	// A closed socket has no inode, and the kernel may report uid 0 for it. After a reset, the kernel can find another
	// user's socket instead: a listener on the same port, or a new connection between the same addresses.
	socket := answer[diagHead:]
	if binary.NativeEndian.Uint32(socket[diagInode:]) == 0 || socket[diagState] == unix.BPF_TCP_LISTEN || !connected(c) {
		return 0, errPeerClosed
	}
	return int(binary.NativeEndian.Uint32(socket[diagUID:])), nil
}

// connected reports whether this end of the connection still holds its pair of addresses.
func connected(conn net.Conn) bool {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	c, ok := conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return false
	}
	closed := raw.Control(func(fd uintptr) { _, err = unix.Getpeername(int(fd)) })
	return closed == nil && err == nil
}

// question asks for the socket that is bound to from and connected to to.
func question(from, to netip.AddrPort) []byte {
	b := make([]byte, diagHead+diagAsk)
	binary.NativeEndian.PutUint32(b, uint32(len(b)))
	binary.NativeEndian.PutUint16(b[4:], diagByFamily)
	binary.NativeEndian.PutUint16(b[6:], unix.NLM_F_REQUEST)
	ask := b[diagHead:]
	ask[0], ask[1] = unix.AF_INET6, unix.IPPROTO_TCP
	if from.Addr().Unmap().Is4() {
		ask[0] = unix.AF_INET
	}
	binary.NativeEndian.PutUint32(ask[4:], ^uint32(0)) // in any state
	binary.BigEndian.PutUint16(ask[8:], from.Port())
	binary.BigEndian.PutUint16(ask[10:], to.Port())
	copy(ask[12:], from.Addr().Unmap().AsSlice())
	copy(ask[28:], to.Addr().Unmap().AsSlice())
	binary.NativeEndian.PutUint64(ask[48:], ^uint64(0)) // no cookie
	return b
}
