package state

import (
	"maps"
	"net"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// Trust is the part of the state that decides which machines belong to the fleet. It holds private
// keys, so backups leave it out. A value never changes: commands replace it.
type Trust struct {
	Settings *keeperapi.FleetSettings `json:"settings,omitempty"` // nil unless the fleet was made with pushctl init
	CA       Ring[keeperapi.CA]       `json:"ca"`
	// Secret is empty while the fleet's secret is only in the leader's memory.
	Secret   Ring[string] `json:"secret"`
	Origin   string       `json:"origin,omitempty"` // see keeperapi.Peers
	Revision uint64       `json:"revision"`         // see keeperapi.Bundle

	Hosts       map[string]Host       `json:"hosts,omitempty"`        // by name
	Invitations map[string]Invitation `json:"invitations,omitempty"`  // by hash
	Removed     map[string]Removed    `json:"removed,omitempty"`      // by name
	RevokedKeys [][]byte              `json:"revoked_keys,omitempty"` // of removed keepers
	Replaced    []string              `json:"replaced,omitempty"`     // token hashes of replaced hosts; they outlast the reuse of a name
	// Departed has the token hashes of the hosts whose names have left Removed.
	Departed []string `json:"departed,omitempty"`

	Former []keeperapi.FormerHost `json:"former,omitempty"`

	Roster  Roster    `json:"roster,omitzero"`
	Retired []Retired `json:"retired_gateways,omitempty"` // the oldest first
}

// Ring is a key, and during a rotation its successor or its predecessors.
type Ring[T any] struct {
	Current T      `json:"current"`
	Next    *T     `json:"next,omitempty"` // accepted, but not used yet
	Old     []T    `json:"old,omitempty"`  // still accepted
	Step    uint64 `json:"step"`           // counts the changes
	// Due is set while a removed machine knows Current or Next. The leader then starts a rotation.
	Due     bool           `json:"due,omitempty"`
	Started keeperapi.Time `json:"started_ms,omitempty"`
}

// Others returns the keys that are accepted besides Current.
func (r *Ring[T]) Others() []T {
	if r.Next == nil {
		return r.Old
	}
	return append(slices.Clone(r.Old), *r.Next)
}

// Host is a machine that has joined.
type Host struct {
	keeperapi.Applicant
	Keeper bool           `json:"keeper,omitempty"`
	Shadow bool           `json:"shadow,omitempty"`
	Joined keeperapi.Time `json:"joined_ms"`
	// Gateway is the ID of a gateway's join token, and empty for other hosts.
	Gateway string `json:"gateway,omitempty"`
	// The revisions that its programs have installed.
	NodeHas   uint64 `json:"node_has,omitempty"`
	KeeperHas uint64 `json:"keeper_has,omitempty"`
}

// Invitation is a join token. It is remembered for a while after it was used or has expired, so that the refusal can say why.
type Invitation struct {
	keeperapi.Invitation
	UsedBy    string         `json:"used_by,omitempty"`
	UsedHash  string         `json:"used_hash,omitempty"` // of the token that it was exchanged for
	UsedAt    keeperapi.Time `json:"used_ms,omitempty"`
	RevokedAt keeperapi.Time `json:"revoked_ms,omitempty"`
}

// Removed is a node whose name is refused.
type Removed struct {
	At   keeperapi.Time `json:"at_ms"`
	Hash string         `json:"hash,omitempty"` // of the host's token
}

// Trust returns the fleet's trust, which must not be changed.
func (s *State) Trust() *Trust {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.currentTrust()
}

func (s *State) currentTrust() *Trust {
	if s.trust == nil {
		return &Trust{}
	}
	return s.trust
}

// editTrust replaces the trust by a copy, and returns the copy for changes.
func (s *State) editTrust() *Trust {
	t := *s.currentTrust()
	t.Hosts, t.Invitations, t.Removed = cloneMap(t.Hosts), cloneMap(t.Invitations), cloneMap(t.Removed)
	s.trust = &t
	return s.trust
}

func cloneMap[T any](m map[string]T) map[string]T {
	out := make(map[string]T, len(m)+1)
	maps.Copy(out, m)
	return out
}

// audited records a change of the trust as an event and in the audit log.
func (t *turn) audited(what string) {
	t.what = what
	t.tell(keeperapi.Event{Kind: keeperapi.KindTrust, Value: what})
}

// HostByHash finds the host with a token.
func (t *Trust) HostByHash(hash string) (Host, bool) {
	for _, h := range t.Hosts {
		if h.Hash == hash {
			return h, true
		}
	}
	return Host{}, false
}

// RemovedByHash returns the refusal for the token of a removed host, or nil.
func (t *Trust) RemovedByHash(hash string) *keeperapi.Error {
	for name, r := range t.Removed {
		if r.Hash == hash {
			return t.Refuses(name)
		}
	}
	if slices.Contains(t.Departed, hash) {
		return refuse(keeperapi.CodeRemoved, "this host was removed from the fleet, and another host may have its name; to use it again, run pushctl join there with a new token")
	}
	return nil
}

// release accepts a name again. The host that had the name stays refused.
func (t *Trust) release(name string) {
	if hash := t.Removed[name].Hash; hash != "" {
		t.Departed = keepLast(append(slices.Clone(t.Departed), hash), removedMax)
	}
	delete(t.Removed, name)
}

// Refuses returns the refusal for the name of a removed node, or nil.
func (t *Trust) Refuses(name string) *keeperapi.Error {
	r, removed := t.Removed[name]
	if !removed {
		return nil
	}
	again := "run pushctl nodes forget " + name
	if r.Hash != "" {
		again = "run pushctl join there with a new token"
	}
	return refuse(keeperapi.CodeRemoved, "%s was removed from the fleet at %s; to use it again, %s", name, clockText(r.At), again)
}

func clockText(t keeperapi.Time) string { return t.Go().Format("2006-01-02 15:04:05 MST") }

// Keepers returns the API addresses of the hosts that run a keeper, in order.
func (t *Trust) Keepers() (addresses []string) {
	for _, h := range t.Hosts {
		if h.Keeper {
			addresses = append(addresses, net.JoinHostPort(h.Address, keeperapi.Port))
		}
	}
	slices.Sort(addresses)
	return addresses
}

// Roots returns the CA certificates that hosts accept.
func (t *Trust) Roots() string {
	roots := t.CA.Current.Cert
	for _, ca := range t.CA.Others() {
		roots += ca.Cert
	}
	return roots
}
