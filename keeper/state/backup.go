package state

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// backupMax bounds what a backup unpacks to, in bytes.
const backupMax = 256 << 20

// Backup returns everything but what comes back by itself: nodes with their
// schemas, and answers to requests. It also leaves out the Trust and the documents, so a backup holds no
// secret, and a restore readmits no removed host and no former store. The caller fills in when and whose it is.
func (s *State) Backup() (b keeperapi.Backup, err error) {
	i, err := s.image()
	if err != nil {
		return b, err
	}
	i.Nodes, i.Schemas, i.Answers, i.Trust, i.Documents, i.Stores = nil, nil, nil, nil, nil, nil
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	if err = json.NewEncoder(z).Encode(i); err == nil {
		err = z.Close()
	}
	if err != nil {
		return b, fmt.Errorf("encode backup: %w", err)
	}
	return keeperapi.Backup{Version: i.Format, Revision: i.Revision, State: packed.Bytes()}, nil
}

// unpack reads a backup into a state of its own.
func unpack(b *keeperapi.Backup) (*State, *keeperapi.Error) {
	if b.Version > Version {
		return nil, refuse(keeperapi.CodeVersion, "the backup has version %d, but this keeper supports only up to version %d: upgrade all keepers first", b.Version, Version)
	}
	old := New()
	z, err := gzip.NewReader(bytes.NewReader(b.State))
	var text []byte
	if err == nil {
		text, err = io.ReadAll(io.LimitReader(z, backupMax))
	}
	if err == nil {
		err = old.Restore(text)
	}
	if err == nil && checkLimits(&old.limits) != nil {
		err = errDamaged
	}
	if err != nil {
		return nil, refuse(keeperapi.CodeMalformed, "cannot read the backup: %s; use another backup", err)
	}
	return old, nil
}

// Restoration is the body of OpRestore. Without Keep it is encoded like its Backup.
type Restoration struct {
	keeperapi.Backup
	// Keep names current tokens that stay. Each displaces a token of the backup with its name or secret. Since version 5.
	Keep []string `json:"keep,omitempty"`
}

// PlanRestore returns the command body that restores a backup without locking the operator out, and its effect
// on tokens. It keeps the caller's token, if any, and the token that pushctl init saved on the first host.
func (s *State) PlanRestore(b keeperapi.Backup, callerToken string) (Restoration, *keeperapi.RestoredTokens, error) {
	r, effect := Restoration{Backup: b}, &keeperapi.RestoredTokens{}
	old, no := unpack(&b)
	if no != nil {
		return r, nil, no
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	keep := map[string]bool{callerToken: true}
	for host := range s.currentTrust().Hosts {
		keep[keeperapi.HostAdmin(host)] = true
	}
	for _, name := range slices.Sorted(maps.Keys(s.tokens)) {
		now, then := s.tokens[name], old.tokens[name]
		switch same := then != nil && then.Hash == now.Hash; {
		case same && then.Role == now.Role && then.Expires == now.Expires:
		case keep[name]:
			r.Keep = append(r.Keep, name)
		case !same:
			effect.Deleted = append(effect.Deleted, name)
		}
	}
	effect.Kept, effect.Skipped = r.Keep, s.keepTokens(old, r.Keep)
	s.omitRemovedHosts(old)
	for _, name := range slices.Sorted(maps.Keys(old.tokens)) {
		if s.hashes[old.tokens[name].Hash] == nil {
			effect.Revived = append(effect.Revived, name)
		}
	}
	return r, effect, nil
}

// omitRemovedHosts deletes from a backup's state the tokens that pushctl init saved on hosts that were removed since.
func (s *State) omitRemovedHosts(old *State) {
	for name := range s.currentTrust().Removed {
		if token := old.tokens[keeperapi.HostAdmin(name)]; token != nil {
			delete(old.tokens, token.Name)
			delete(old.hashes, token.Hash)
		}
	}
}

// keepTokens copies the named tokens into a backup's state, and returns the names of the tokens that they displace.
func (s *State) keepTokens(old *State, names []string) (displaced []string) {
	for _, name := range names {
		token := s.tokens[name]
		if token == nil {
			continue
		}
		for _, other := range []*keeperapi.Token{old.tokens[name], old.hashes[token.Hash]} {
			if other != nil {
				delete(old.tokens, other.Name)
				delete(old.hashes, other.Hash)
				displaced = append(displaced, other.Name)
			}
		}
		old.tokens[name], old.hashes[token.Hash] = token, token
	}
	return slices.Compact(displaced)
}

// judgeBackup makes values, freezes, rollouts, tokens and limits those of a
// backup, by a revision above all that it knows.
func (s *State) judgeBackup(c *command, b *Restoration) (commit, *keeperapi.Error) {
	old, no := unpack(&b.Backup)
	if no != nil {
		return nil, no
	}
	return func(t *turn) keeperapi.Result {
		t.what = fmt.Sprintf("restore the backup of r%d", old.revision)
		t.revision = max(s.revision, old.revision) + 1
		t.tell(keeperapi.Event{Kind: keeperapi.KindRestored, Value: fmt.Sprintf("r%d", old.revision)})
		s.takePast(old)
		s.takePlacement(old)
		for _, r := range slices.Clone(s.running) {
			s.endRollout(t, r, keeperapi.PhaseAborted, t.Who, "a backup was restored")
		}
		r := keeperapi.Result{Changed: s.takeValues(t, old)}
		s.omitRemovedHosts(old)
		s.keepTokens(old, b.Keep)
		s.revokeDisplaced(t, old.tokens)
		s.freezes, s.tokens, s.hashes, s.limits = old.freezes, old.tokens, old.hashes, old.limits
		s.rollouts, s.started, s.running = old.rollouts, old.started, old.running
		for _, ro := range s.running { // its nodes begin anew
			ro.StepAt = t.At
			s.tellRollout(t, ro, keeperapi.KindRolloutStep, ro.Nodes, ro.All)
		}
		s.trim()
		return r
	}, nil
}

// takePast takes over the history of knobs that have none here, and the audit
// from before our own.
func (s *State) takePast(old *State) {
	for knob, h := range old.history {
		if s.history[knob] == nil {
			s.history[knob] = h
		}
	}
	lines := old.audit
	if len(s.audit) > 0 {
		lines = slices.DeleteFunc(lines, func(a keeperapi.Audit) bool { return a.At >= s.audit[0].At })
	}
	s.audit = append(lines, s.audit...)
}

// takeValues returns how many places changed. An item of configuration stays as it is if its document was not uploaded before.
func (s *State) takeValues(t *turn, old *State) (changed int) {
	places := map[place]bool{}
	for _, from := range []*State{s, old} {
		for scope, knobs := range from.scopes {
			for knob := range knobs {
				places[place{scope, knob}] = true
			}
		}
	}
	byName := func(a, b place) int { return cmp.Or(cmp.Compare(a.knob, b.knob), cmp.Compare(a.scope, b.scope)) }
	for _, p := range slices.SortedFunc(maps.Keys(places), byName) {
		if v := stillAt(old.at(p), t.At); !same(s.at(p), v) && !s.lacksDocument(t.command, p.knob, text(v)) {
			s.change(t, keeperapi.KindRollback, p, v)
			changed++
		}
	}
	return changed
}
