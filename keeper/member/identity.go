package member

import (
	"bytes"
	"context"
	"net"
	"slices"

	"github.com/pushfleet/pushfleet/internal/identity"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
)

// openIdentity prepares the renewal of the member's certificate. Unless other keepers are configured,
// the member joins those of its identity, so the first keeper of a fleet does not found a second
// cluster after it has lost its log.
func (m *Member) openIdentity() (err error) {
	c := &m.cfg
	if c.Identity == "" {
		return nil
	}
	m.renewer, err = identity.NewRenewer(identity.Config{Dir: c.Identity, Part: keeperapi.PartKeeper, Self: c.APIAdvertise, Log: m.log,
		Announced: func() uint64 {
			if l, _ := m.store.Leadership(); l.ID == "" {
				return 0
			}
			return m.state.Trust().Revision
		},
		Local: func(ctx context.Context, r *keeperapi.RenewRequest) (*keeperapi.Bundle, error) {
			return m.trust.Renew(ctx, r, m.Leads() && m.Linearize(ctx) == nil)
		}})
	if err != nil || len(c.Store.Join) > 0 {
		return err
	}
	for _, address := range m.renewer.Keepers() {
		if host, _, err := net.SplitHostPort(address); err == nil && address != c.APIAdvertise {
			c.Store.Join, c.Store.Expect = append(c.Store.Join, net.JoinHostPort(host, keeperapi.RaftPort)), 0
		}
	}
	return nil
}

func (m *Member) seedFile() string {
	if m.cfg.Identity == "" {
		return ""
	}
	return m.cfg.Identity.Path(identity.SeedFile)
}

func (m *Member) revoked(publicKey []byte) bool {
	return slices.ContainsFunc(m.state.Trust().RevokedKeys, func(k []byte) bool { return bytes.Equal(k, publicKey) })
}
