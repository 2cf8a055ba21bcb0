package state

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// rosterItem is the item of the documents that carry a Roster.
const rosterItem = "host-roster"

// Roster records the states of the hosts, beyond Host.Keeper and Host.Gateway. Like the record of the stores, it travels
// as a document, because release 0.9.0 has no other command for it.
// It knows hosts by the hashes of their tokens, because names are reused.
type Roster struct {
	Members       []string       `json:"members,omitempty"` // those without a keeper
	Leaving       []Departure    `json:"leaving,omitempty"` // the oldest first
	GatewayTokens []GatewayToken `json:"gateway_tokens,omitempty"`
	// GatewaysLost is when the fleet was restored from a backup of a fleet with gateways.
	GatewaysLost keeperapi.Time `json:"gateways_lost_ms,omitempty"`
}

// Departure is a removal in progress.
type Departure struct {
	Hash string `json:"hash"`
	// Remove is false if the caller has only asked for a handover, and removes the host itself.
	Remove bool   `json:"remove,omitempty"`
	Token  string `json:"token,omitempty"` // see Removal
	Who    string `json:"who,omitempty"`
	From   string `json:"from,omitempty"`
	Why    string `json:"why,omitempty"`
	// Successors are the hosts that were given a keeper during the removal, the oldest first.
	Successors []string `json:"successors,omitempty"`
}

// rosterChange is the content of a document of rosterItem.
type rosterChange struct {
	Roster
	Audit string `json:"audit,omitempty"`
}

// RosterDocument returns the body of the OpDocument that replaces the roster. audit describes the change, or is "".
func RosterDocument(r Roster, audit string) keeperapi.Document {
	return recordDocument(rosterItem, rosterChange{r, audit})
}

// takeRoster keeps the roster that a document carries, if it carries one. It makes no revision.
func (s *State) takeRoster(t *turn, d *keeperapi.Document) {
	var change rosterChange
	if d.Item != rosterItem || json.Unmarshal(d.Content, &change) != nil {
		return
	}
	s.editTrust().Roster = change.Roster
	if change.Audit != "" {
		s.addAudit(t, change.Audit)
	}
}

// Departure returns the removal of a host that is in progress.
func (t *Trust) Departure(name string) (Departure, bool) {
	i := slices.IndexFunc(t.Roster.Leaving, func(d Departure) bool { return d.Hash == t.Hosts[name].Hash })
	if i < 0 {
		return Departure{}, false
	}
	return t.Roster.Leaving[i], true
}

// Leaving names the leaving hosts, in the order of the requests.
func (t *Trust) Leaving() (names []string) {
	for _, d := range t.Roster.Leaving {
		if h, joined := t.HostByHash(d.Hash); joined {
			names = append(names, h.Name)
		}
	}
	return names
}

// States returns the recorded state of each host by its name.
func (t *Trust) States() map[string]keeperapi.HostState {
	states := make(map[string]keeperapi.HostState, len(t.Hosts))
	for name, h := range t.Hosts {
		_, leaving := t.Departure(name)
		switch {
		case h.Shadow:
		case h.Gateway != "":
			states[name] = keeperapi.HostGateway
		case leaving:
			states[name] = keeperapi.HostLeaving
		case h.Keeper || slices.Contains(t.Roster.Members, h.Hash):
			states[name] = keeperapi.HostMember
		default:
			states[name] = keeperapi.HostSpare
		}
	}
	return states
}

// HostStates returns the result of Trust.ShownStates, and the other nodes that are labelled as gateways.
func (s *State) HostStates() map[string]keeperapi.HostState {
	s.mu.RLock()
	defer s.mu.RUnlock()
	states := s.currentTrust().ShownStates(s.stores)
	for name, n := range s.nodes {
		if states[name] == "" && keeperapi.LabelledGateway(n.Labels) {
			states[name] = keeperapi.HostGateway
		}
	}
	return states
}

// ShownStates returns the states for operators. They shut spares down, so a host is a member until its replica has moved.
func (t *Trust) ShownStates(record *keeperapi.Stores) map[string]keeperapi.HostState {
	states := t.States()
	for _, store := range cmp.Or(record, &keeperapi.Stores{}).Shards {
		for _, name := range slices.Concat(store.Names(), store.Joining) {
			if states[name] == keeperapi.HostSpare {
				states[name] = keeperapi.HostMember
			}
		}
	}
	return states
}
