package router

import (
	"cmp"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
	"github.com/pushfleet/pushfleet/pushd/gateway/roster"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// BeginTakeOver precedes the records and connections of a predecessor.
func (r *Router) BeginTakeOver() { r.copying.Store(true) }

// EndTakeOver follows the last record and connection of the predecessor.
func (r *Router) EndTakeOver() {
	r.copying.Store(false)
	_ = r.Revocations.Refresh() // the record tries again every second
}

// Resume is Login for a connection of a predecessor, who has let it in: the only
// error is ErrFull.
func (r *Router) Resume(user string, h push.Handle, head Link) (Link, error) {
	if head != 0 && r.share != nil {
		r.share([]string{user, r.First(h, head)}, nil)
	}
	name := []byte(user)
	s, tag := r.lookup(name)
	s.mu.Lock()
	defer s.mu.Unlock()
	_, u := s.find(tag, name)
	head, u, err := s.login(tag, u, name, h, head)
	s.inheritLog(u, r.Logs.Users.Of(name))
	return head, err
}

// TakeOver reads a record of HandOver.
func (r *Router) TakeOver(k handover.Kind, record []byte, in *slab.Incoming) error {
	switch k {
	case handover.KindRouter:
		return r.takeSelf(record, in)
	case handover.KindOrders:
		return nil // release 0.9.0 sends some revocations, which are also in their file
	case handover.KindGuest:
		return r.Presence.takeOver(record, r.Rosters)
	}
	log, err := r.Logs.TakeOverUser(record, in)
	if err != nil {
		return err
	}
	name := []byte(log.Status().Name.Text)
	s, tag := r.lookup(name)
	s.mu.Lock()
	defer s.mu.Unlock()
	_, u := s.find(tag, name)
	s.inheritLog(u, log)
	return nil
}

func (g *Groups) takeOverLog(record []byte, in *slab.Incoming) error {
	log, err := g.Logs.TakeOverGroup(record, in)
	g.mu.RLock()
	defer g.mu.RUnlock()
	if status := log.Status(); status.Exists && (status.Name.Text == recent.Broadcasts || g.byRow[log.Row()].index != 0) {
		log.Enter(true)
	}
	return err
}

func (r *Router) takeSelf(record []byte, in *slab.Incoming) error {
	var saved handover.Router
	err := saved.Decode(record)
	switch {
	case err != nil:
		return err
	case saved.GroupLog != nil:
		return r.takeOverLog(saved.GroupLog, in)
	case saved.Roster != nil:
		return r.Rosters.TakeOver(saved.Roster)
	case saved.Answer != nil:
		return r.Answers.TakeOver(saved.Answer)
	case saved.Retained != nil:
		return r.Retained.TakeOver(saved.Retained)
	}
	r.Retained.AddEvicted(saved.RetainedEvicted)
	r.Logs.TakeOver(&saved)
	return nil
}

func (p *Presence) takeOver(record []byte, lists *roster.Table) error {
	var saved guestRecord
	if err := saved.Decode(record); err != nil {
		return err
	}
	group, user, left := saved.group, saved.user, saved.left
	if left.IsZero() {
		left = time.Now() // counts if the user's connection is not handed over
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.groups[group] == nil {
		p.groups[group] = map[string]*guest{}
	}
	g := p.groups[group][user]
	if g == nil {
		g = &guest{left: left}
		p.groups[group][user] = g
		p.went = append(p.went, Arrival{Group: group, User: user, Left: true, At: left.Add(leaveAfter)}) // void if the user still has a connection
	}
	g.told = true
	g.info = cmp.Or(saved.info, g.info)
	g.toldInfo = saved.info
	return nil
}
