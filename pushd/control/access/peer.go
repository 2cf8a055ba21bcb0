package access

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
)

// Loopback is the ConnContext of a listener that everybody on this machine
// reaches by TCP. They may publish and look. What changes the node is for those
// whom the mode of its admin socket lets in; by TCP that can be told of root and
// of the node's own user only.
func Loopback(ctx context.Context, c net.Conn) context.Context {
	p := &peer{from: c.RemoteAddr().String(), to: c.LocalAddr().String()}
	return context.WithValue(ctx, grantKey{}, &Grant{holds: context.Background(), peer: p})
}

// peer is somebody at the other end of a connection on loopback.
type peer struct{ from, to string }

func (p *peer) need(role keeperapi.Role) error {
	if !role.Allows(keeperapi.RoleOperate) {
		return nil
	}
	uid, err := p.uid()
	switch {
	case err != nil:
		return refuse(CodeRole, "cannot identify the local user of this connection (%s): use the node's admin socket, as pushctl does without --node", err)
	case uid != 0 && uid != os.Geteuid():
		return refuse(CodeRole, "over TCP, this request is allowed only for root and the user that runs the node: use the node's admin socket, as pushctl does without --node")
	}
	return nil
}

// The kernel's form of questions about one socket, sock_diag(7).
const (
	diagByFamily = 20 // SOCK_DIAG_BY_FAMILY
	diagHead     = unix.SizeofNlMsghdr
	diagAsk      = 56 // struct inet_diag_req_v2
	diagUID      = 64 // idiag_uid in struct inet_diag_msg
)

// uid asks the kernel whose the other end is.
func (p *peer) uid() (int, error) {
	from, err := netip.ParseAddrPort(p.from)
	to, err2 := netip.ParseAddrPort(p.to)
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
	if n < diagHead+diagUID+4 || binary.NativeEndian.Uint16(answer[4:]) != diagByFamily {
		return 0, errors.New("the socket no longer exists")
	}
	return int(binary.NativeEndian.Uint32(answer[diagHead+diagUID:])), nil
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
