package agent

import (
	"math"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// handler is the agent as its session sees it.
type handler struct{ *Agent }

// Hello says who the node is and what it holds.
func (h handler) Hello(definition bool) keeperapi.Hello {
	a := h.Agent
	a.mu.Lock()
	defer a.mu.Unlock()
	c := &a.cfg
	hello := keeperapi.Hello{From: a.book.position, Cluster: a.book.cluster, Join: keeperapi.Join{ID: c.ID, Epoch: c.Epoch, Address: c.Address,
		Version: c.Version, Labels: c.Labels, Schema: a.own.hash, Knobs: a.book.ack}}
	if definition {
		hello.Definition = a.own.schema
	}
	a.connectedOnce = true
	if a.unconfirmed(time.Now()) || a.lacksDocuments() {
		hello.From = 0
	}
	if c.Tokens != nil {
		hello.Tokens = c.Tokens.Hash()
	}
	if c.Peers != nil {
		me, secret := c.Peers.Known()
		hello.Peer, hello.Secret = &me, secret
		hello.Stores, hello.Record = c.Peers.Stores()
	}
	return hello
}

// Tokens implements keeperapi.TokenHandler.
func (h handler) Tokens(list []keeperapi.Token) {
	if h.cfg.Tokens != nil {
		h.cfg.Tokens.Take(list)
	}
}

// Peers implements keeperapi.PeerHandler.
func (h handler) Peers(p keeperapi.Peers) {
	if h.cfg.Peers != nil {
		h.cfg.Peers.Take(p)
	}
}

// Update takes over what the keepers say.
func (h handler) Update(u keeperapi.Update) keeperapi.Ack {
	now := time.Now()
	a := h.Agent
	a.mu.Lock()
	defer a.mu.Unlock()
	defer a.withdrawDocuments()
	if !u.Full && (u.Revision < a.book.revision || u.Position < a.book.position) {
		a.cfg.Log.Warn("ignoring an update that is older than the node's values", "revision", u.Revision, "have", a.book.revision)
		return a.book.ack
	}
	if a.book.foreign(u) {
		a.cfg.Log.Warn("the keepers were replaced or recovered from an older state; using their knob values",
			"revision", u.Revision, "have", a.book.revision, "cluster", u.Cluster)
		a.proven = book{}.clone() // the same number may be another value
	}
	a.look()
	for name, held := range u.Knobs {
		u.Knobs[name] = a.own.printed(name, held)
	}
	a.take(a.book.merge(u, now), now)
	if n := a.book.ack; n.Nacked > n.Applied {
		a.cfg.Log.Error("rejected a revision; keeping the previous values", "revision", n.Nacked, "reason", n.Reason)
	}
	a.finish(now)
	a.tickSoon() // its deadlines may be the next
	return a.book.ack
}

// Beat is a sign of life.
func (h handler) Beat() keeperapi.Beat {
	b := keeperapi.Beat{Health: "serving", Figures: h.figures()}
	if h.cfg.Status != nil {
		b.Health, b.Load = h.cfg.Status()
		b.Load = finite(b.Load)
	}
	if h.cfg.Harms != nil {
		b.Harms = h.cfg.Harms()
	}
	if h.cfg.Problems != nil {
		b.Problems = h.cfg.Problems()
	}
	if h.cfg.Tokens != nil {
		b.Used = h.cfg.Tokens.Used()
	}
	return b
}

func (a *Agent) figures() map[string]float64 {
	if a.cfg.Figures == nil {
		return nil
	}
	return finite(a.cfg.Figures())
}

// finite leaves out what is no number, as a share of nothing: JSON has no word
// for it, and a guard takes it as unknown.
func finite(figures map[string]float64) map[string]float64 {
	out := make(map[string]float64, len(figures))
	for name, v := range figures {
		if !math.IsNaN(v) && !math.IsInf(v, 0) {
			out[name] = v
		}
	}
	return out
}

// say tells the keepers something, if there are any.
func (a *Agent) say(f keeperapi.NodeFrame) {
	if a.session != nil {
		a.session.Say(f)
	}
}

// own is the node as it would be without keepers: its knobs and the values of
// its configuration, which are the defaults that keepers are told.
type own struct {
	base    map[string]knob.State
	schema  keeperapi.Schema
	hash    string
	atStart map[string]string // of knobs that act after a restart, what this process began with
}

func ownOf(states []knob.State) own {
	o := own{base: map[string]knob.State{}, atStart: map[string]string{}}
	for _, s := range states {
		o.base[s.Name] = s
		o.schema = append(o.schema, keeperapi.DeclOf(s))
	}
	o.hash = o.schema.Hash()
	return o
}

// begin notes what the process begins with.
func (o *own) begin(r *knob.Registry) {
	for _, s := range r.List() {
		if s.Acts == knob.Restart {
			o.atStart[s.Name] = s.Value
		}
	}
}

func (o *own) declares(name string) bool {
	_, ok := o.base[name]
	return ok
}

// print brings a text of a keeper into the form that the registry prints. One
// that is no value stays as it is; the registry will refuse it.
func (o *own) print(name, text string) string {
	s, ok := o.base[name]
	if !ok || text == "" {
		return text
	}
	if printed, err := knob.Canonical(s, text); err == nil {
		return printed
	}
	return text
}

// printed returns a copy of h with texts as the registry prints them.
func (o *own) printed(name string, h *keeperapi.Held) *keeperapi.Held {
	if h == nil {
		return nil
	}
	c := *h
	c.Value = o.print(name, h.Value)
	c.Then, c.ElseThen = o.printedLater(name, h.Then), o.printedLater(name, h.ElseThen)
	if h.Else != nil {
		c.Else = new(*h.Else)
		c.Else.Value = o.print(name, c.Else.Value)
	}
	return &c
}

func (o *own) printedLater(name string, then []keeperapi.Later) []keeperapi.Later {
	then = slices.Clone(then)
	for i := range then {
		then[i].Value = o.print(name, then[i].Value)
	}
	return then
}

// text is what a stand means on this node, with where it comes from.
func (o *own) text(name string, c *chain, s stand) (string, knob.Origin) {
	if s.layer == keeperapi.LayerDefault {
		base := o.base[name]
		return base.Value, knob.Origin{Source: base.Source, Why: base.Why}
	}
	return s.text, c.origin(s)
}
