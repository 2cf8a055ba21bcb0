package state

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// DoneRevision returns the revision at which a rollout finished, or 0 if it has not, or if the history no longer says.
func (s *State) DoneRevision(id string) (done uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	r := s.rollouts[id]
	if r == nil || r.Phase != keeperapi.PhaseDone {
		return 0
	}
	for knob := range r.Values { // any order: a knob has one rollout at a time
		h := s.history[knob]
		if h == nil || h.Floor > r.Revision {
			continue
		}
		for _, c := range h.Changes {
			if c.Kind == keeperapi.KindRolloutDone && c.Revision > r.Revision {
				return c.Revision
			}
		}
	}
	return 0
}

// Undo returns the transaction that gives the lasting values and the tokens that a revision has changed their earlier
// state. The transaction is refused if one of the knobs has changed again.
func (s *State) Undo(revision uint64, now keeperapi.Time) (keeperapi.Txn, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	txn := keeperapi.Txn{IfRev: &revision}
	if revision == 0 || revision > s.revision {
		return txn, refuse(keeperapi.CodeHistory, "r%d does not exist; the keepers are at r%d: see pushctl keeper audit", revision, s.revision)
	}
	forgotten := len(s.tokenHistory) >= s.limits.History && revision < s.tokenHistory[0].Revision
	for _, knob := range slices.Sorted(maps.Keys(s.history)) {
		forgotten = forgotten || s.history[knob].Floor >= revision
		for _, c := range s.history[knob].Changes {
			old := c.Old.Lasting()
			if c.Revision == revision && c.Scope.Layer() != keeperapi.LayerCanary && text(old) != text(c.New.Lasting()) {
				txn.Changes = append(txn.Changes, keeperapi.Assign{Knob: knob, Scope: c.Scope, Value: text(old), Unset: old == nil, Lasting: true})
			}
		}
	}
	if forgotten {
		return txn, refuse(keeperapi.CodeHistory, "the history no longer has all changes of r%d: apply the earlier file instead", revision)
	}
	var no *keeperapi.Error
	if txn.Tokens, no = s.undoTokens(revision, now); no != nil {
		return txn, no
	}
	if len(txn.Changes)+len(txn.Tokens) == 0 {
		return txn, refuse(keeperapi.CodeHistory, "r%d has left nothing to undo: see pushctl keeper audit", revision)
	}
	return txn, nil
}

// undoTokens leaves out the tokens that have expired, or that somebody has removed since.
func (s *State) undoTokens(revision uint64, now keeperapi.Time) (all []keeperapi.TokenSet, no *keeperapi.Error) {
	i := slices.IndexFunc(s.tokenHistory, func(r tokenRevision) bool { return r.Revision == revision })
	if i < 0 {
		return nil, nil
	}
	for _, c := range s.tokenHistory[i].Changes {
		name := cmp.Or(c.Old, c.New).Name
		current := setOf(s.tokens[name])
		gone := c.Old == nil || c.Old.Expires != 0 && c.Old.Expires <= now
		switch {
		case current == nil && (c.New != nil || gone):
		case !reflect.DeepEqual(current, c.New):
			return nil, refuse(keeperapi.CodeRevision, "the token %s has changed again since r%d: apply the earlier file instead", name, revision)
		case gone:
			all = append(all, keeperapi.TokenSet{Name: name, Remove: true})
		case current == nil:
			all = append(all, *c.Old)
		default:
			rights := *c.Old
			rights.Hash = ""
			all = append(all, rights)
		}
	}
	return all, nil
}
