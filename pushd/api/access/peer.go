package access

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/localuser"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
)

// Loopback is the ConnContext of a TCP listener that every local user can reach. Only root and the node's own user
// may change the node. The handler must be Book.LocalUsers, which decides about other users.
func Loopback(ctx context.Context, c net.Conn) context.Context {
	p := &peer{conn: c}
	return context.WithValue(ctx, grantKey{}, &Grant{holds: context.Background(), peer: p})
}

// peer is somebody at the other end of a connection on loopback.
type peer struct {
	conn     net.Conn    // this node's end
	admitted atomic.Bool // by LocalUsers, which asks the kernel only once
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

// LocalUsers guards a Loopback listener. A token decides whenever there is one, and a forwarded request needs one.
// Without a token, it serves root and the node's own user. If open is set, other users may also publish and read.
func (b *Book) LocalUsers(next http.Handler, open bool) http.Handler {
	bearers := b.Bearers(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if keeperapi.BearerOf(r.Header) != "" {
			bearers.ServeHTTP(w, r)
			return
		}
		err := localuser.CheckDirect(r.Header)
		if err == nil && !open {
			err = From(r.Context()).peer.admit()
		}
		if err != nil {
			err = refuse(CodeToken, "%s: send \"Authorization: Bearer SECRET\" with a token from pushctl keeper tokens add", err)
			Refuse(w, err)
			traffic.From(r.Context()).Refused(traffic.NoToken, CodeToken, err.Error())
			return
		}
		next.ServeHTTP(w, r)
	})
}

func (p *peer) admit() error {
	if p.admitted.Load() {
		return nil
	}
	err := localuser.CheckPrivileged(p.conn)
	p.admitted.Store(err == nil)
	return err
}
