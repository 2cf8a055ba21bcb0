package api

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/guard"
	"github.com/pushfleet/pushfleet/keeper/nodes"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// change is one request to change something, on its way.
type change struct {
	state.Command
	ask      keeperapi.Ask
	want     []keeperapi.Assign   // of transactions and rollouts
	tokens   []keeperapi.TokenSet // likewise
	all      bool                 // break-glass: no node is asked about the values
	intended bool                 // the change may lock users out
	// refresh updates a Body that depends on the current values; it may be nil.
	refresh func() error
}

// outcome returns the transaction that a compound rollout amounts to, or nil for any other change. The events of such a
// rollout's first step do not show what it changes.
func (c *change) outcome() *state.Command {
	start, ok := c.Body.(keeperapi.RolloutStart)
	if !ok || !start.Compound() {
		return nil
	}
	return &state.Command{Op: state.OpTxn, Body: keeperapi.Txn{Changes: start.Changes}}
}

// question returns a question without values. A change that only takes values back, such as a rollback, may lock users out.
func (c *change) question(guarded string) *nodes.Question {
	sets := slices.ContainsFunc(c.want, func(a keeperapi.Assign) bool { return !a.Unset })
	return &nodes.Question{Values: map[string]string{}, Guard: guarded, Limited: c.limited(guarded), MayLockOut: c.intended || !sets}
}

// limited names the knobs that the change sets for some nodes only, or that may be taken back automatically.
func (c *change) limited(guarded string) (names []string) {
	txn, _ := c.Body.(keeperapi.Txn)
	for _, a := range c.want {
		if !a.Unset && (a.Scope != keeperapi.Fleet || txn.ForMS > 0 || guarded != "" || c.Op == state.OpRolloutStart) {
			names = append(names, a.Knob)
		}
	}
	return names
}

// checkScopes refuses a limit of the shared store for only some nodes, where it would have no effect. Nodes refuse
// it too, but a node is not asked if it is away or the change is an emergency.
func (c *change) checkScopes() error {
	for _, a := range c.want {
		if !a.Unset && a.Scope != keeperapi.Fleet && slices.Contains([]string{"inbox.messages_max", "inbox.age_max", "inbox.bytes_max"}, a.Knob) {
			return refuse(keeperapi.CodeMalformed, "%s limits the shared store, so it can only be set permanently and for all nodes at once: set it for the fleet instead of %s", a.Knob, a.Scope)
		}
	}
	return nil
}

func newChange(r *http.Request, who identity, op state.Op, ask keeperapi.Ask, b any) *change {
	return &change{Command: state.Command{Op: op, ID: r.Header.Get("Idempotency-Key"), Who: who.Who, From: who.From,
		Why: ask.Why, Body: b}, ask: ask}
}

func (s *Server) txn(ctx context.Context, r *http.Request, who identity, b *keeperapi.TxnRequest) (any, error) {
	var err error
	if b.Changes, err = s.canonical(b.Changes); err != nil {
		return nil, err
	}
	if b.NowAll && !who.Role.Allows(keeperapi.RoleAdmin) {
		return nil, refuse(keeperapi.CodeRole, "%s has role %s, but an emergency override (--now --all) needs admin", who.Who, who.Role)
	}
	if err := cmp.Or(mayChange(who, knobsOf(b.Changes)...), mayChangeTokens(who, b.Tokens)); err != nil {
		return nil, err
	}
	if b.Guard, err = portableGuard(b.Guard); err != nil {
		return nil, err
	}
	c := newChange(r, who, state.OpTxn, b.Ask, b.Txn)
	c.want, c.tokens, c.all = b.Changes, b.Tokens, b.NowAll
	c.intended = b.Intended
	var answer *keeperapi.Answer
	if none := s.orphansOf(b.Changes); len(none) > 0 && !s.cfg.State.Answered(c.ID) {
		answer, err = s.unsetOrphans(ctx, c, b.Txn, none)
	} else {
		answer, err = s.commit(ctx, c, b.Guard)
	}
	if err != nil {
		return nil, err
	}
	describeTokens(answer, b.Tokens)
	if !b.DryRun {
		s.tokensChanged(ctx, who, b.Tokens)
	}
	return answer, nil
}

type rollbackBody struct {
	keeperapi.RollbackRequest
	To *uint64 `json:"to"` // hides the other, of which 0 is not told from none
}

func (s *Server) rollback(ctx context.Context, r *http.Request, who identity, b *rollbackBody) (any, error) {
	if b.To == nil {
		return nil, refuse(keeperapi.CodeMalformed, "the field \"to\" is missing: specify the revision to roll back to; 0 undoes all changes")
	}
	b.Rollback.To = *b.To
	if b.NowAll && !who.Role.Allows(keeperapi.RoleAdmin) {
		return nil, refuse(keeperapi.CodeRole, "%s has role %s, but an emergency override (--now --all) needs admin", who.Who, who.Role)
	}
	err := mayChange(who, b.Knobs...)
	if len(b.Knobs) == 0 {
		b.Knobs, err = s.withoutConfig(*b.To)
	}
	if err != nil {
		return nil, err
	}
	c := newChange(r, who, state.OpRollback, b.Ask, b.Rollback)
	c.all = b.NowAll
	return s.commit(ctx, c, "")
}

func (s *Server) freeze(ctx context.Context, r *http.Request, who identity, b *keeperapi.FreezeRequest) (any, error) {
	if !b.Off && b.Knob != keeperapi.AllKnobs {
		if _, err := s.declaration(b.Knob); err != nil {
			return nil, err
		}
	}
	c := newChange(r, who, state.OpFreeze, b.Ask, b.FreezeSet)
	c.all = true // no value changes
	return s.commit(ctx, c, "")
}

func (s *Server) startRollout(ctx context.Context, r *http.Request, who identity, b *keeperapi.RolloutRequest) (any, error) {
	var err error
	if b.Changes, err = s.canonical(b.Changes); err != nil {
		return nil, err
	}
	if err := cmp.Or(mayChange(who, knobsOf(b.Changes)...), mayChangeTokens(who, b.Tokens)); err != nil {
		return nil, err
	}
	if b.Guard, err = portableGuard(b.Guard); err != nil {
		return nil, err
	}
	start := func(steps []string) (*keeperapi.Answer, error) {
		body := b.RolloutStart
		body.Steps = steps
		c := newChange(r, who, state.OpRolloutStart, b.Ask, body)
		c.want, c.tokens = b.Changes, b.Tokens
		c.intended = b.Intended
		return s.commit(ctx, c, b.Guard)
	}
	answer, err := start(s.cfg.Sessions.Plan(&b.RolloutStart))
	// A repeated request gets its first answer only with the same steps, and those depended on the users at that time.
	for _, earlier := range slices.Backward(s.cfg.State.Rollouts()) {
		if refusal, ok := errors.AsType[*keeperapi.Error](err); !ok || refusal.Code != keeperapi.CodeReused {
			break
		}
		if earlier.Who == who.Who && nodes.IsPlanOf(earlier.Steps, b.Steps) {
			answer, err = start(earlier.Steps)
		}
	}
	if err == nil {
		describeTokens(answer, b.Tokens)
	}
	return answer, err
}

// moveRollout advances a rollout, or ends it.
func (s *Server) moveRollout(op state.Op) func(context.Context, *http.Request, identity, *keeperapi.RolloutMoveRequest) (any, error) {
	return func(ctx context.Context, r *http.Request, who identity, b *keeperapi.RolloutMoveRequest) (any, error) {
		m := keeperapi.RolloutMove{Rollout: r.PathValue("id"), Force: b.Force}
		have, ok := s.cfg.State.Rollout(m.Rollout)
		if err := cmp.Or(mayChange(who, slices.Sorted(maps.Keys(have.Values))...), mayChangeTokens(who, have.Tokens)); err != nil {
			return nil, err
		}
		if ok && op == state.OpRolloutAdvance {
			m.Step = have.Step + 1
		}
		c := newChange(r, who, op, b.Ask, m)
		c.all = true // the nodes were asked when the rollout began
		defer s.RolloutMoved(ctx, m.Rollout)
		return s.commit(ctx, c, "")
	}
}

// portableGuard returns a proposed guard in the spelling to store, which has only one reading.
func portableGuard(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	expr, err := guard.Parse(text)
	if err != nil {
		return "", refuse(keeperapi.CodeGuard, "%s", err)
	}
	return expr.Portable(), nil
}

// commit takes a change from its check to the nodes having applied it.
func (s *Server) commit(ctx context.Context, c *change, guarded string) (*keeperapi.Answer, error) {
	began := time.Now()
	if c.ask.WaitMS < 0 || c.ask.WaitMS > keeperapi.WaitMaxMS {
		return nil, refuse(keeperapi.CodeMalformed, "cannot wait %d ms for nodes: the wait must be 0 to %d ms", c.ask.WaitMS, keeperapi.WaitMaxMS)
	}
	out := &keeperapi.Answer{DryRun: c.ask.DryRun}
	// A change that was made before only asks for its answer again.
	again := c.ID != "" && s.cfg.State.Answered(c.ID)
	if !again {
		err := s.foresee(ctx, c, guarded, out)
		// An earlier attempt may have been carried out meanwhile: what speaks
		// against this one is then perhaps only what that one did.
		made := c.ID != "" && s.cfg.State.Answered(c.ID)
		if c.ask.DryRun || err != nil && !made {
			out.Warnings = append(out.Warnings, s.hiddenVersions(out.Changes)...)
			return out, err
		}
	}
	r, err := s.propose(ctx, c)
	if err != nil {
		return nil, err
	}
	if r.Error != nil {
		return nil, r.Error
	}
	out.Result = r
	events := s.eventsOf(c, &r)
	if c.outcome() == nil {
		out.Changes = s.deltasOf(c, events)
	}
	out.Warnings = append(out.Warnings, s.hiddenVersions(out.Changes)...)
	if c.ask.WaitMS > 0 && concerns(events, nil) {
		wait, cancel := context.WithTimeout(ctx, time.Duration(c.ask.WaitMS)*time.Millisecond)
		defer cancel()
		touched := func(id string, labels map[string]string) bool {
			return concerns(events, func(e *keeperapi.Event) bool { return e.Touches(id, labels) })
		}
		out.Applied = s.cfg.Sessions.Await(wait, r.Revision, began, touched)
		out.Applied.Away = s.away(touched)
	}
	return out, nil
}

// propose commits a change. No other request changes a value between its refresh and its commit.
func (s *Server) propose(ctx context.Context, c *change) (keeperapi.Result, error) {
	if c.refresh == nil {
		s.proposing.RLock()
		defer s.proposing.RUnlock()
		return s.cfg.Member.Propose(ctx, c.Command)
	}
	s.proposing.Lock()
	defer s.proposing.Unlock()
	if err := c.refresh(); err != nil {
		return keeperapi.Result{}, err
	}
	return s.cfg.Member.Propose(ctx, c.Command)
}

// away names nodes that f wants and that have no session, in order.
func (s *Server) away(f func(id string, labels map[string]string) bool) (names []string) {
	seen := s.cfg.Sessions.Seen()
	for _, n := range s.cfg.State.Nodes() {
		if _, connected := seen[n.ID]; !connected && f(n.ID, n.Labels) {
			names = append(names, n.ID)
		}
	}
	slices.Sort(names)
	return names[:min(len(names), keeperapi.NamesMax)]
}

// foresee judges a change before it is one: by the state, then by the nodes.
func (s *Server) foresee(ctx context.Context, c *change, guarded string, out *keeperapi.Answer) error {
	if err := cmp.Or(c.checkScopes(), s.checkNodesKeepAccess(c.tokens)); err != nil {
		return err
	}
	stamped := c.Command
	stamped.At = s.cfg.Now()
	text, err := state.Encode(stamped)
	if err != nil {
		return refuse(keeperapi.CodeTooLong, "%s", err)
	}
	if r := s.cfg.State.Check(text); r.Error != nil {
		return r.Error
	}
	ask, err := s.questions(c, text, guarded, out)
	if err != nil {
		return err
	}
	if c.all && c.ask.DryRun {
		out.Warnings = s.warningsOnly(ctx, ask)
	}
	if c.all {
		return s.checkEmergencyGuard(ctx, ask, guarded)
	}
	p, warnings := s.cfg.Sessions.Check(ctx, ask)
	out.Checked, out.Warnings = &p, warnings
	if len(p.Refused) == 0 {
		return s.requireAnswer(c, &p)
	}
	first := p.Refused[0]
	return &keeperapi.Error{Code: keeperapi.CodePreflight, Knob: first.Knob, Node: first.Node, Refused: p.Refused, Message: sentence(&p)}
}

// checkEmergencyGuard refuses a guard with a metric or a unit that a node does not understand. Silent nodes, and a
// guard that fails already, do not stop an emergency change.
func (s *Server) checkEmergencyGuard(ctx context.Context, ask func(string, map[string]string) *nodes.Question, guarded string) error {
	if guarded == "" {
		return nil
	}
	onlyGuard := &nodes.Question{Guard: guarded}
	p, _ := s.cfg.Sessions.Check(ctx, func(id string, labels map[string]string) *nodes.Question {
		if ask(id, labels) == nil {
			return nil
		}
		return onlyGuard
	})
	for _, r := range p.Refused {
		if strings.HasPrefix(r.Reason, guard.ErrorPrefix) {
			return refuse(keeperapi.CodeGuard, "%s: %s", r.Node, r.Reason)
		}
	}
	return nil
}

func sentence(p *keeperapi.Preflight) string {
	refusing := map[string]bool{}
	for _, r := range p.Refused {
		refusing[r.Node] = true
	}
	first := p.Refused[0]
	return refuse("", "%d of %d nodes would reject the change, so nothing was changed: %s: %s",
		len(refusing), p.Asked, first.Node, first.Reason).Message
}

// questions says what each node is to be asked. For a dry run, and where only
// the state knows what would come, it looks into the future on a copy.
func (s *Server) questions(c *change, text []byte, guarded string, out *keeperapi.Answer) (func(string, map[string]string) *nodes.Question, error) {
	plain := len(c.want) > 0
	for _, a := range c.want {
		plain = plain && !a.Unset && !a.Lasting
	}
	if outcome := c.outcome(); outcome != nil {
		var err error
		outcome.At, plain = s.cfg.Now(), false
		if text, err = state.Encode(*outcome); err != nil {
			return nil, err
		}
	}
	if plain && !c.ask.DryRun || c.all && !c.ask.DryRun {
		return s.questionsOf(c, guarded), nil
	}
	f, err := s.cfg.State.Preview(text)
	if err != nil {
		return nil, err
	}
	if f.Result.Error != nil {
		return nil, f.Result.Error
	}
	out.Changes = s.deltasOf(c, f.Events)
	if c.ask.DryRun {
		out.Result = f.Result
		out.Diff, out.DiffNodes = f.Diff[:min(len(f.Diff), keeperapi.NamesMax)], countNodes(f.Diff)
	}
	if plain {
		return s.questionsOf(c, guarded), nil
	}
	byNode := map[string]*nodes.Question{}
	for _, d := range f.Diff {
		if byNode[d.Node] == nil {
			byNode[d.Node] = c.question(guarded)
		}
		byNode[d.Node].Values[d.Knob] = d.New
	}
	return func(id string, _ map[string]string) *nodes.Question { return byNode[id] }, nil
}

func countNodes(diff []keeperapi.NodeDiff) int {
	seen := map[string]bool{}
	for i := range diff {
		seen[diff[i].Node] = true
	}
	return len(seen)
}

// questionsOf asks each node in scope for the values that it would get: not
// those that something set more closely hides from it.
func (s *Server) questionsOf(c *change, guarded string) func(string, map[string]string) *nodes.Question {
	shared := map[string]*nodes.Question{} // most nodes are asked the same
	return func(id string, labels map[string]string) *nodes.Question {
		key := make([]byte, len(c.want))
		any := false
		for i, a := range c.want {
			if a.Scope.Covers(id, labels) && !s.hidden(id, a) {
				key[i], any = 1, true
			}
		}
		if !any {
			return nil
		}
		if shared[string(key)] == nil {
			q := c.question(guarded)
			for i, a := range c.want {
				if key[i] == 1 {
					q.Values[a.Knob] = a.Value
				}
			}
			shared[string(key)] = q
		}
		return shared[string(key)]
	}
}

func (s *Server) hidden(id string, a keeperapi.Assign) bool {
	h, ok := s.cfg.State.HeldBy(id, a.Knob)
	return ok && h.Layer.Above(a.Scope.Layer())
}

// eventsOf returns what a change did, of what is remembered.
func (s *Server) eventsOf(c *change, r *keeperapi.Result) []keeperapi.Event {
	nothing := r.Changed == 0 && len(c.want) > 0
	for _, a := range c.want {
		nothing = nothing && a.Unset
	}
	if nothing && c.Op == state.OpTxn || r.Revision == 0 {
		return nil
	}
	events, _ := s.cfg.State.Since(r.Revision - 1)
	for i := range events {
		if events[i].Revision != r.Revision {
			return events[:i]
		}
	}
	return events
}

// concerns tells whether a value changed, and f, if given, takes the event.
func concerns(events []keeperapi.Event, f func(*keeperapi.Event) bool) bool {
	for i := range events {
		if events[i].ChangesValues() && (f == nil || f(&events[i])) {
			return true
		}
	}
	return false
}

// deltasOf is deltas for the events of a change. Those of an abort do not say to which values the nodes return.
func (s *Server) deltasOf(c *change, events []keeperapi.Event) []keeperapi.Delta {
	if move, ok := c.Body.(keeperapi.RolloutMove); ok && c.Op == state.OpRolloutAbort {
		r, _ := s.cfg.State.Rollout(move.Rollout)
		events = nil
		for _, a := range r.Assignments() {
			events = append(events, keeperapi.Event{Kind: keeperapi.KindRollback, Knob: a.Knob, Scope: a.Scope, Old: a.Value, Value: s.cfg.State.Says(a.Scope, a.Knob)})
		}
	}
	events = slices.Clone(events)
	for i := range events {
		e := &events[i]
		for _, a := range c.want {
			if a.Lasting && e.Deadline != 0 && a.Knob == e.Knob && a.Scope == e.Scope { // the event has only the temporary value
				e.Old, e.Value = s.lastingBefore(e), a.Value
			}
		}
	}
	return s.deltas(events)
}

// lastingBefore returns the lasting value of an event's place before the event, which may be of a preview.
func (s *Server) lastingBefore(e *keeperapi.Event) string {
	values, _, _ := s.cfg.State.Values()
	old := values[e.Scope][e.Knob]
	changes, _, _ := s.cfg.State.History(e.Knob)
	if i := slices.IndexFunc(changes, func(c keeperapi.Change) bool { return c.Revision == e.Revision && c.Scope == e.Scope }); i >= 0 {
		old = changes[i].Old
	}
	return cmp.Or(old.Lasting(), &keeperapi.Value{}).Value
}

func (s *Server) deltas(events []keeperapi.Event) []keeperapi.Delta {
	var out []keeperapi.Delta
	for i := range events {
		e := &events[i]
		if e.Knob == "" || !e.ChangesValues() {
			continue
		}
		d := keeperapi.Delta{Knob: e.Knob, Scope: e.Scope, Old: e.Old, New: e.Value}
		if e.Rollout != "" && e.Old == "" { // lies over what the scope says
			d.Old = s.cfg.State.Says(e.Scope, e.Knob)
		}
		d.Item = s.itemChange(d, events)
		if decl, err := s.declaration(e.Knob); err == nil {
			d.Unit, d.Acts, d.Risk = decl.Unit, decl.Acts, decl.Risk
			if d.Scope == keeperapi.Fleet {
				d.Old, d.New = cmp.Or(d.Old, decl.Default), cmp.Or(d.New, decl.Default)
			}
		}
		out = append(out, d)
	}
	return out
}
