package api

import (
	"context"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/keeper/nodes"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// protectItems edits a restore so that it removes no configuration item, and skips each item that fails the
// nodes' pre-flight check. The rest of the backup must not depend on a certificate that has expired since.
func (s *Server) protectItems(ctx context.Context, c *change, r state.Restoration) (skipped []keeperapi.Refusal, err error) {
	var items, refused []string
	for _, item := range configitem.All() {
		items = append(items, item.Knob())
	}
	original := r.Backup
	c.refresh = func() (err error) {
		r.Backup, err = s.cfg.State.KeepItems(original, items, refused, s.cfg.Now())
		c.Body = r
		return err
	}
	err = c.refresh()
	if err != nil || len(s.cfg.State.Documents()) == 0 {
		return nil, err
	}
	text, err := state.Encode(state.Command{Op: state.OpRestore, At: s.cfg.Now(), Body: r})
	if err != nil {
		return nil, refuse(keeperapi.CodeTooLong, "%s", err)
	}
	preview, err := s.cfg.State.Preview(text)
	if err != nil {
		return nil, err
	}
	for _, item := range items {
		questions := map[string]*nodes.Question{}
		for _, d := range preview.Diff {
			if d.Knob == item {
				questions[d.Node] = &nodes.Question{Values: map[string]string{item: d.New}}
			}
		}
		p, _ := s.cfg.Sessions.Check(ctx, func(id string, _ map[string]string) *nodes.Question { return questions[id] })
		if len(p.Refused) > 0 {
			refused = append(refused, item)
			skipped = append(skipped, keeperapi.Refusal{Knob: item, Node: p.Refused[0].Node, Reason: p.Refused[0].Reason})
		}
	}
	return skipped, c.refresh()
}

// orphansOf returns assignments of "no document" for the nodes that still use an item which the keepers
// have lost and the changes unset.
func (s *Server) orphansOf(changes []keeperapi.Assign) (none []keeperapi.Assign) {
	for _, a := range changes {
		if !a.Unset || !configitem.IsKnob(a.Knob) {
			continue
		}
		orphaned := func(d keeperapi.Drift) bool { return d.Knob == a.Knob && d.Reason == keeperapi.DriftOrphaned }
		seen := s.cfg.Sessions.Seen()
		for _, n := range s.cfg.State.Nodes() {
			if !a.Scope.Covers(n.ID, n.Labels) || !slices.ContainsFunc(seen[n.ID].Drift, orphaned) {
				continue
			}
			set := keeperapi.Assign{Knob: a.Knob, Scope: a.Scope, Value: knob.NoDocument, List: true}
			if a.Scope != keeperapi.Fleet { // a value for a label could hide the item of another label
				set.Scope = keeperapi.NodeScope(n.ID)
			}
			if !slices.Contains(none, set) {
				none = append(none, set)
			}
		}
	}
	return none
}

// orphanWaitMS is the least time that nodes get to drop their orphans.
const orphanWaitMS = 3000

// unsetOrphans commits a transaction that unsets orphaned items. Removing a value that the keepers do not
// have would tell the nodes nothing, so it first commits none, and then removes those values too.
func (s *Server) unsetOrphans(ctx context.Context, c *change, txn keeperapi.Txn, none []keeperapi.Assign) (*keeperapi.Answer, error) {
	if err := s.foresee(ctx, c, txn.Guard, &keeperapi.Answer{}); err != nil {
		return nil, err
	}
	first := *c
	first.ID, first.want = "", none
	first.Body = keeperapi.Txn{Changes: none, IfRev: txn.IfRev, NowAll: txn.NowAll}
	first.ask.WaitMS = max(c.ask.WaitMS, orphanWaitMS)
	dropped, err := s.commit(ctx, &first, "")
	if err != nil || c.ask.DryRun {
		return dropped, err
	}
	for _, a := range none {
		if !slices.ContainsFunc(txn.Changes, func(b keeperapi.Assign) bool { return a.Knob == b.Knob && a.Scope == b.Scope }) {
			txn.Changes = append(txn.Changes, keeperapi.Assign{Knob: a.Knob, Scope: a.Scope, Unset: true})
		}
	}
	txn.IfRev = &dropped.Result.Revision
	c.Body, c.want = txn, txn.Changes
	answer, err := s.commit(ctx, c, txn.Guard)
	if err == nil && dropped.Applied != nil && dropped.Applied.Applied < dropped.Applied.Of {
		answer.Applied = dropped.Applied
	}
	return answer, err
}
