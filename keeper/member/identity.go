package member

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/keeper/state"
	"github.com/pushfleet/pushfleet/keeper/store"
)

// openIdentity prepares the renewal of the member's certificate. Unless other keepers are configured,
// the member joins those of its identity, so the first keeper of a fleet does not found a second
// cluster after it has lost its log.
func (m *Member) openIdentity() (err error) {
	c := &m.cfg
	if c.Identity == "" {
		return nil
	}
	if err := m.adoptState(); err != nil {
		return err
	}
	m.renewer, err = identity.NewRenewer(identity.Config{Dir: c.Identity, Part: keeperapi.PartKeeper, Self: c.APIAdvertise, Address: c.Address, Log: m.log,
		Announced: func() uint64 {
			if l, _ := m.store.Leadership(); l.ID == "" {
				return 0
			}
			return m.state.Trust().Revision
		},
		Local: func(ctx context.Context, r *keeperapi.RenewRequest) (*keeperapi.Bundle, error) {
			return m.trust.Renew(ctx, "", r, m.Leads() && m.Linearize(ctx) == nil)
		}})
	if err != nil || len(c.Store.Join) > 0 {
		return err
	}
	for _, address := range m.renewer.Keepers() {
		if host, _, err := net.SplitHostPort(address); err == nil && address != c.APIAdvertise && !c.Identity.Covers(host) {
			c.Store.Join, c.Store.Expect = append(c.Store.Join, net.JoinHostPort(host, keeperapi.RaftPort)), 0
		}
	}
	return nil
}

// adoptState takes over the Raft log that pushctl init --adopt has copied from another keeper.
func (m *Member) adoptState() error {
	marker := m.cfg.Identity.Path(identity.AdoptFile)
	if _, err := os.Stat(marker); err != nil {
		return nil
	}
	cfg := m.cfg.Store
	cfg.Machine, cfg.Log = state.New(), m.log
	if err := store.Adopt(cfg); err != nil {
		return fmt.Errorf("adopt the state in %s: %w", cfg.Dir, err)
	}
	return errors.Join(os.Remove(marker), durable.SyncDir(string(m.cfg.Identity)))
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
