package rooms

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/roster"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// A connection that has asked for a member list is kept in step with it: the list is sent again whenever the join
// and leave frames no longer add up to it.

// pageBytes limits the members of one frame. A quarter of a connection's queue limits them too.
const pageBytes = 256 << 10

// listState is how far a connection has its list. The values are part of the handover format.
type listState uint8

const (
	listDone    listState = iota // or it wants none
	listAsked                    // the first part is due
	listAgain                    // likewise, but the client has not asked
	listSending                  // further parts are due
)

// listing is the part of a seat that concerns the member list.
//
//handover:checked
type listing struct {
	listens bool      `handover:"via Seats"`
	state   listState `handover:"via Seats"`
	last    Last      `handover:"via Seats"` // follows the list
	after   string    `handover:"rebuilt"`   // see roster.Query
	epoch   int64     `handover:"via Seats"` // of the first part; see roster.Page
	stamp   int64     `handover:"via Seats"` // likewise
}

// audience is the seats in one group that have asked for its list.
type audience struct {
	seats map[*seat]struct{}
	epoch int64 // when the seats were last checked
}

type lists struct {
	audiences map[string]*audience
	waiting   map[*seat]struct{}
	retry     bool   // a waiting seat may get further, even though no list has changed
	stepped   uint64 // changes of the rosters at the last Step
	checked   uint64 // and at the last Tick
}

// SendList has a member of a presence group get the member list, once that includes the member.
func (s *Set) SendList(slot uint32, group string) {
	st := s.take(slot, group)
	s.listen(st)
	s.await(st, listAsked)
}

func (s *Set) listen(st *seat) {
	a := s.audiences[st.group]
	if a == nil {
		a = &audience{seats: map[*seat]struct{}{}}
		s.audiences[st.group] = a
	}
	st.listens, a.seats[st] = true, struct{}{}
}

func (s *Set) await(st *seat, state listState) {
	st.state, st.after, s.waiting[st], s.retry = state, "", struct{}{}, true
	s.conns.Changed(st.slot)
}

// resend starts a seat's list afresh.
func (s *Set) resend(st *seat) {
	if st.listens && st.state != listAsked {
		s.await(st, listAgain)
	}
}

func (s *Set) stopListing(st *seat) {
	delete(s.waiting, st)
	if a := s.audiences[st.group]; a != nil {
		delete(a.seats, st)
		if len(a.seats) == 0 {
			delete(s.audiences, st.group)
		}
	}
}

// Listening reports whether any connection of the loop has asked for a list.
func (s *Set) Listening() bool { return len(s.audiences) > 0 }

// covered reports whether a connection's list includes, or will include, a join or leave frame with that stamp.
func (s *Set) covered(slot uint32, group string, stamp int64) bool {
	st := s.find(slot, group)
	return st != nil && st.listens && (st.state == listAsked || st.state == listAgain || stamp <= st.stamp)
}

// Dropped is told of each frame that a queue drops.
func (s *Set) Dropped(slot uint32, msg slab.Ref) {
	if !s.Listening() || len(s.seats[slot]) == 0 || !message.Typed(s.node.Messages.Tail(msg)) {
		return
	}
	f, _ := message.ReadFrame(s.node.Messages.Tail(msg)) // this node has written it
	if st := s.find(slot, f.Group); st != nil {
		s.resend(st)
	}
}

// Tick finds the lists that have changed without a frame, and has full queues tried again.
func (s *Set) Tick() {
	s.retry = len(s.waiting) > 0
	changes := s.node.Router.Rosters.Changes()
	if changes == s.checked {
		return
	}
	s.checked = changes
	for group, a := range s.audiences {
		epoch := s.node.Router.Rosters.Epoch(group)
		if epoch == a.epoch {
			continue
		}
		a.epoch = epoch
		for st := range a.seats {
			if st.epoch != epoch {
				s.resend(st)
			}
		}
	}
}

// pagesPerTurn limits how long the lists of a large room hold the loop.
const pagesPerTurn = 8

// Step sends the lists that are ready. more asks for another turn.
func (s *Set) Step() (more bool) {
	if len(s.waiting) == 0 {
		return false
	}
	changes := s.node.Router.Rosters.Changes()
	if changes == s.stepped && !s.retry {
		return false
	}
	s.stepped, s.retry = changes, false
	pages := 0
	for st := range s.waiting {
		for c := s.conns.Conn(st.slot); st.state != listDone && c.State() == conn.StateOpen && s.sendPage(st, c); {
			pages++
		}
		if pages >= pagesPerTurn {
			s.retry = true
			return true
		}
	}
	return false
}

// sendPage reports whether it has queued a part of the list.
func (s *Set) sendPage(st *seat, c *conn.Conn) bool {
	q := roster.Query{Group: st.group, After: st.after, Again: st.state == listAgain, Bytes: int(min(pageBytes, s.node.QueueKnobs.Bytes(c.Queue.App)/4))}
	if c.Queue.Dialect { // its clients take a list only in one frame, which grows when it is translated
		q.Whole, q.Bytes = true, int(s.node.QueueKnobs.Bytes(c.Queue.App)/2)
	}
	if !s.queues.Room(&c.Queue, q.Bytes) {
		return false
	}
	q.Needs = []string{st.pass.Member}
	if st.pass.Member == "" {
		q.Needs = s.conns.Users(st.slot)
	}
	if st.state == listAsked && c.Queue.Dialect && st.pass.Member != "" { // a native client gets an update
		q.Info = st.pass.Info
	}
	page, ready := s.node.Router.Rosters.Read(q)
	if !ready {
		return false
	}
	was := st.listing
	if st.state != listSending {
		st.epoch, st.stamp = page.Epoch, page.Stamp
	}
	st.state, st.after = listSending, page.Next
	if !s.offer(st.slot, page.Tail) {
		st.listing = was
		return false
	}
	s.conns.Changed(st.slot)
	if st.state != listSending { // the queue has dropped it
		return false
	}
	if page.Next == "" {
		last := st.last
		st.state, st.last = listDone, LastNever
		delete(s.waiting, st)
		s.SendLast(st.slot, st.group, last)
	}
	return true
}
