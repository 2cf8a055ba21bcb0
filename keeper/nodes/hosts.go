package nodes

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/keeper/roles"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// lookupMax limits the resolution of a host's address.
const lookupMax = time.Second

// claims refuses the session of a host's new process while the registered process may still run.
func (s *session) claims(ctx context.Context) *keeperapi.Error {
	registered, known := s.all.cfg.State.Node(s.join.ID)
	if s.host == "" || !known || registered.Epoch == s.join.Epoch {
		return nil
	}
	address := s.all.cfg.State.Trust().Hosts[s.host].Address
	claim := s.all.claimAgainst(&registered)
	if !claim.Granted() {
		claim.AtHome = comesFrom(ctx, s.from, address)
	}
	if claim.Granted() {
		return nil
	}
	return stillRuns(s.host, address)
}

// competesForHost explains the refusal of s while another machine has the host's live session, and otherwise returns nil.
// The refusal is final only for a proven copy: never for a process at the host's recorded address, and never for a host
// that has crashed and returns from elsewhere before its old session has timed out.
func (s *session) competesForHost(ctx context.Context, old *session) *keeperapi.Error {
	here, _, _ := net.SplitHostPort(s.from)
	there, _, _ := net.SplitHostPort(old.from)
	if s.host == "" || here == there {
		return nil
	}
	refusal := &keeperapi.Error{Code: keeperapi.CodeExists, Node: s.host,
		Message: "another machine, at " + there + ", is connected with the keys of the host " + s.host + ": stop the machine that is a copy of the other's disk"}
	if old.outlives(s.join.Epoch) && !comesFrom(ctx, s.from, s.all.cfg.State.Trust().Hosts[s.host].Address) {
		s.all.cfg.Log.Warn("a copy of a running host is told to stop", "host", s.host, "copy", here, "original", there)
		refusal.Message = identity.ErrCopy.Error() + ": " + s.host + " is connected from " + there
	}
	return refusal
}

// rivalsMax limits the processes that a session remembers in outlives.
const rivalsMax = 64

// outlives reports whether the session was heard after the first call for another process. Frames that were under way
// at that time prove nothing, so the first heartbeat interval does not count.
func (s *session) outlives(epoch string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if first, met := s.rivals[epoch]; met {
		return s.heard.Sub(first) > s.all.cfg.Timing.Beat
	}
	if s.rivals == nil || len(s.rivals) == rivalsMax {
		s.rivals = map[string]time.Time{}
	}
	s.rivals[epoch] = time.Now()
	return false
}

func stillRuns(host, address string) *keeperapi.Error {
	return &keeperapi.Error{Code: keeperapi.CodeExists, Node: host, Message: "the host " + host + " is running at " + address +
		", or was until a few seconds ago: if this machine is a copy of its disk, stop the copy, and add new hosts with pushctl join"}
}

func (d *Sessions) claimAgainst(registered *keeperapi.Node) roles.Claim {
	s := d.session(registered.ID)
	d.peers.mu.Lock()
	defer d.peers.mu.Unlock()
	return roles.Claim{Heard: s != nil && s.lively(),
		Leased: registered.DeadFor(d.cfg.Now()) <= 0 || time.Since(d.peers.ledAt) < d.cfg.Timing.Lease/2}
}

// comesFrom reports whether a connection's source, with or without a port, is an IP address or DNS name.
func comesFrom(ctx context.Context, source, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, lookupMax)
	defer cancel()
	host, _, _ := net.SplitHostPort(source)
	from, _ := netip.ParseAddr(cmp.Or(host, source))
	all, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", address) // without an answer, the lease decides
	return slices.ContainsFunc(all, func(ip netip.Addr) bool { return ip.Unmap() == from.Unmap() })
}

// CheckMove refuses a new address for a host whose node still runs with the recorded address.
func (d *Sessions) CheckMove(host, recorded string) *keeperapi.Error {
	registered, known := d.cfg.State.Node(host)
	if known && advertises(&registered, recorded) && !d.claimAgainst(&registered).Granted() {
		return stillRuns(host, recorded)
	}
	return nil
}

// ClaimAddress describes a machine that connects from source, and wants the address of a host.
func (d *Sessions) ClaimAddress(ctx context.Context, source string, h state.Host) roles.Claim {
	registered, _ := d.cfg.State.Node(h.Name)
	claim := d.claimAgainst(&registered)
	claim.AtHome = comesFrom(ctx, source, h.Address)
	claim.Heard = claim.Heard && advertises(&registered, h.Address) // two gateways may have swapped their addresses
	return claim
}

func advertises(n *keeperapi.Node, address string) bool {
	api, err := url.Parse(n.Address)
	return err == nil && strings.EqualFold(api.Hostname(), address)
}
