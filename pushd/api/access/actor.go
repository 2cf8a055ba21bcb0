package access

import (
	"context"
	"net"
	"os/user"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/security/localuser"
)

type socketKey struct{}

// Socket is the ConnContext of the admin socket. It only serves Actor, and restricts nothing.
func Socket(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, socketKey{}, c)
}

// Actor names the sender of a request, as in "token ops" or "user root". It never relies on the
// sender's own claims.
func Actor(ctx context.Context) string {
	uid := -1
	if g := From(ctx); g != nil && g.peer == nil {
		return "token " + g.Name
	} else if g != nil {
		if id, err := localuser.UID(g.peer.conn); err == nil {
			uid = id
		}
	} else if c, ok := ctx.Value(socketKey{}).(syscall.Conn); ok {
		uid = socketUID(c)
	}
	if uid < 0 {
		return "a local user"
	}
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		return "user " + u.Username
	}
	return "user " + strconv.Itoa(uid)
}

// socketUID returns the user at the other end of a unix socket, or -1.
func socketUID(c syscall.Conn) int {
	uid := -1
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // fails only on a closed connection
			if cred, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
				uid = int(cred.Uid)
			}
		})
	}
	return uid
}
