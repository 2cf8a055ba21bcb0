package access

import (
	"context"
	"net"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/localuser"
)

// Loopback is the ConnContext of a TCP listener that every local user can reach. All users may publish and read.
// Only root and the node's own user may change the node; other users need the admin socket.
func Loopback(ctx context.Context, c net.Conn) context.Context {
	p := &peer{conn: c}
	return context.WithValue(ctx, grantKey{}, &Grant{holds: context.Background(), peer: p})
}

// peer is somebody at the other end of a connection on loopback.
type peer struct {
	conn net.Conn // this node's end
}

func (p *peer) need(role keeperapi.Role) error {
	if !role.Allows(keeperapi.RoleOperate) {
		return nil
	}
	if err := localuser.CheckPrivileged(p.conn); err != nil {
		return refuse(CodeRole, "%s: use the node's admin socket, as pushctl does without --node", err)
	}
	return nil
}
