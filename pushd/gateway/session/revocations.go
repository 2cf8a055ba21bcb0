package session

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/members"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
)

// Revoke applies a revocation to a connection of its user, and reports whether that has closed the connection or taken
// it out of the group. Call it on the loop.
func (t *Table) Revoke(h push.Handle, e revocation.Entry) bool {
	c := t.conns.At(h)
	if c == nil || c.State() != conn.StateOpen {
		return false
	}
	if e.Kind() != revocation.KindGroup {
		return t.closeIf(h.Slot(), c, t.members.RevokedBy(h.Slot(), c, e))
	}
	if !t.members.Excludes(h.Slot(), c, e) {
		return false
	}
	err, _ := t.Move(h, e.Subject, false)
	return err == nil
}

func (t *Table) closeIf(slot uint32, c *conn.Conn, revoked error) bool {
	if revoked != nil {
		t.out.End(slot, output.Graceful, members.CloseReason(c, revoked), revoked.Error())
	}
	return revoked != nil
}

// recheckWindow is the time over which a round closes connections, so that their clients do not all fetch tokens at once.
const recheckWindow = 5 * time.Second

// recheckStep is the number of connections that a tick checks at least for erased users.
const recheckStep = 2000

// recheck is a round through all connections, for a revocation that does not name its users.
type recheck struct {
	next       uint32 // slot; 0 between rounds
	again      bool   // another round follows
	keyRemoved bool   // a token whose key is not known may have had that key

	after, afterNext []func() // called at the end of this round, and of the next
}

// Recheck closes the connections that have a removed key or an erased user, within some seconds. Call it on the loop.
func (t *Table) Recheck(keyRemoved bool) {
	if t.recheck.next != 0 { // beginning again could keep the round from ever reaching the last slots
		t.recheck.again = true
	}
	t.recheck.next = max(1, t.recheck.next)
	t.recheck.keyRemoved = t.recheck.keyRemoved || keyRemoved
}

// RecheckThen is like Recheck for an erased user, and calls done when every connection has been checked.
func (t *Table) RecheckThen(done func()) {
	t.Recheck(false)
	if r := &t.recheck; r.again {
		r.afterNext = append(r.afterNext, done)
	} else {
		r.after = append(r.after, done)
	}
}

func (t *Table) stepRecheck() {
	if t.members.TakeStaleKeys() {
		t.Recheck(false)
	}
	r := &t.recheck
	if r.next == 0 {
		return
	}
	step := 1 + uint32(float64(t.conns.High())*t.loop.TickEvery().Seconds()/recheckWindow.Seconds())
	if !r.keyRemoved { // few connections close
		step = max(step, recheckStep)
	}
	for end := min(t.conns.High(), r.next+step); r.next < end; r.next++ {
		c := t.conns.Conn(r.next)
		switch {
		case c.State() != conn.StateOpen:
		case t.members.LacksKey(r.next, c, r.keyRemoved):
			t.closeIf(r.next, c, members.ErrKeyRemoved)
		default:
			t.closeIf(r.next, c, t.members.Revoked(r.next, c))
		}
	}
	if r.next < t.conns.High() {
		return
	}
	for _, done := range r.after {
		done()
	}
	if r.again {
		*r = recheck{next: 1, keyRemoved: r.keyRemoved, after: r.afterNext}
	} else {
		*r = recheck{}
	}
}
