package trust

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// readdress records the new address in a request, if it has one. On a host with two programs, only the keeper
// decides, so that they cannot undo each other's change.
func (s *Service) readdress(ctx context.Context, from string, r *keeperapi.RenewRequest) error {
	host, known := s.cfg.State.Trust().HostByHash(keeperapi.HashToken(r.Token))
	if !known || r.Address == "" || r.Address == host.Address || host.Keeper != (r.Part == keeperapi.PartKeeper) {
		return nil
	}
	if host.Shadow { // it could obtain a certificate for a name that back ends trust
		return refuse(keeperapi.CodeRole, "a shadow cannot change its address: remove it, and invite a new shadow")
	}
	if err := pki.CheckAddress(r.Address); err != nil {
		return refuse(keeperapi.CodeMalformed, "%s", err)
	}
	if no := s.cfg.Sessions.CheckMove(host.Name, host.Address); no != nil {
		return no
	}
	if slices.ContainsFunc(s.cfg.Member.Status().Members, func(m keeperapi.Member) bool {
		return m.ID == host.Name && m.Address == net.JoinHostPort(host.Address, keeperapi.RaftPort) && (m.OK || m.Leader || !m.Known)
	}) {
		return refuse(keeperapi.CodeExists, "the keeper of %s still runs at %s: if this machine is a copy of its disk, stop the copy, and add new hosts with pushctl join", host.Name, host.Address)
	}
	if err := s.freeAddress(ctx, from, keeperapi.Applicant{Name: host.Name, Hash: host.Hash, Address: r.Address}); err != nil {
		return err
	}
	return s.commit(ctx, Caller{Who: host.Name}, state.OpReaddress, state.Readdress{Host: host.Name, Address: r.Address})
}

// releaseName forgets a stopped node that was set up by hand, so that it can become a host under its name.
func (s *Service) releaseName(ctx context.Context, name string) error {
	_, isNode := s.cfg.State.Node(name)
	_, isHost := s.cfg.State.Trust().Hosts[name]
	_, connected := s.cfg.Sessions.Seen()[name]
	if !isNode || isHost || connected {
		return nil
	}
	return s.commit(ctx, Caller{}, state.OpLeave, keeperapi.Leave{ID: name})
}

// oldestSettings returns the own settings of the running host that joined first.
func (s *Service) oldestSettings(t *state.Trust) string {
	for _, h := range slices.SortedFunc(maps.Values(t.Hosts), func(a, b state.Host) int { return cmp.Compare(a.Joined, b.Joined) }) {
		text := s.cfg.Sessions.SettingsOf(h.Name)
		if _, err := configitem.Check(configitem.Settings, []byte(text)); err == nil {
			return text
		}
	}
	return ""
}

// withoutNode returns the members without a node, and the spares whose node has never started. Other nodes may be
// stopped to shrink the fleet.
func (s *Service) withoutNode() (names []string) {
	hosts := s.cfg.State.Trust().Hosts
	for name, state := range s.cfg.State.HostStates() {
		if state == keeperapi.HostGateway || state == keeperapi.HostSpare && hosts[name].NodeHas != 0 {
			continue
		}
		if _, registered := s.cfg.State.Node(name); !registered {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
