package access

import (
	"context"
	"net"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/localuser"
)

// Loopback is the ConnContext of a listener that everybody on this machine
// reaches by TCP. They may publish and look. What changes the node is for those
// whom the mode of its admin socket lets in; by TCP that can be told of root and
// of the node's own user only.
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
