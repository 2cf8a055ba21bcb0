package state

import (
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// Readdress is the body of OpReaddress.
type Readdress struct {
	Host    string `json:"host"`
	Address string `json:"address"`
}

func (s *State) judgeReaddress(_ *command, b *Readdress) (commit, *keeperapi.Error) {
	hosts := s.currentTrust().Hosts
	h, known := hosts[b.Host]
	if !known || !named(b.Address, 128) {
		return nil, refuse(keeperapi.CodeMalformed, "cannot change the address: the request needs a host of this fleet and an address")
	}
	for _, name := range slices.Sorted(maps.Keys(hosts)) {
		if name != b.Host && hosts[name].Address == b.Address {
			return nil, refuse(keeperapi.CodeExists, "the host %s already has the address %s: choose another address, or move or remove that host first", name, b.Address)
		}
	}
	return func(t *turn) keeperapi.Result {
		t.audited("move host " + b.Host + " from " + h.Address + " to " + b.Address)
		h.Address = b.Address
		trust := s.editTrust()
		trust.Hosts[b.Host] = h
		trust.Revision++
		return keeperapi.Result{}
	}, nil
}
