package state

import "github.com/pushfleet/pushfleet/internal/api/keeperapi"

// Promotion is the body of OpPromote, which gives a spare host a keeper.
type Promotion struct {
	Hash string `json:"hash"` // of the host's token, because its name may have been reused meanwhile
}

func (s *State) judgePromotion(_ *command, b *Promotion) (commit, *keeperapi.Error) {
	h, known := s.currentTrust().HostByHash(b.Hash)
	if !known || h.Shadow || h.Keeper || h.Gateway != "" {
		return nil, refuse(keeperapi.CodeUnknownNode, "cannot give the host a keeper, because it is not a spare host of this fleet: see pushctl trust")
	}
	return func(t *turn) keeperapi.Result {
		t.audited("give host " + h.Name + " a keeper")
		h.Keeper = true
		trust := s.editTrust()
		trust.Hosts[h.Name] = h
		trust.Revision++
		return keeperapi.Result{}
	}, nil
}
