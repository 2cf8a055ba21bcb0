package delivery

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// overduePerTick limits the receivers that one call of CountOverdue visits. The others count when they get the message.
const overduePerTick = 4096

// CountOverdue counts the messages that have waited too long for the budget of broadcast.rate_max as owed, and their
// receivers as unserved. A low rate would otherwise show only when the messages arrive. Call it at each tick.
func (d *Delivery) CountOverdue() {
	if !d.paced() {
		return
	}
	d.holdOldest()
	budget := overduePerTick
	for i := 0; i < len(d.fanOuts) && budget > 0; i++ {
		f := &d.fanOuts[i]
		if f.overdue || f.msg == 0 {
			continue
		}
		published := d.node.Messages.Meta(f.msg).At
		if d.loop.Now()-published <= int64(pushdapi.Timely) {
			return // the later fan-outs are younger
		}
		f.overdue = true
		d.peek(f, budget, func(slot uint32) {
			budget--
			c := d.conns.Conn(slot)
			if !f.reaches(c) {
				return
			}
			d.conns.Hold(slot, c, reactor.MS(published))
			if f.stored == 0 { // a stored message is offered later, or read from the store
				d.conns.Ledger.Of(c.Queue.App).Owe(1)
				f.counted++
			}
		})
	}
}

// holdOldest gives each receiver the age of its next overdue message, after it has got the previous one.
func (d *Delivery) holdOldest() {
	budget := overduePerTick
	for i := 0; i < len(d.fanOuts) && budget > 0; i++ {
		f := &d.fanOuts[i]
		if !f.overdue || f.msg == 0 {
			continue
		}
		budget--
		published := reactor.MS(d.node.Messages.Meta(f.msg).At)
		d.peek(f, budget, func(slot uint32) {
			budget--
			if c := d.conns.Conn(slot); f.reaches(c) {
				d.conns.Hold(slot, c, published)
			}
		})
	}
}

func (f *fanOut) reaches(c *conn.Conn) bool {
	return c.State() == conn.StateOpen && !c.Is(conn.FlagCheckUser) && !(f.all && c.Is(conn.FlagGuest))
}

// HasOverdue reports whether a message that CountOverdue has counted still waits.
func (d *Delivery) HasOverdue() bool {
	return slices.ContainsFunc(d.fanOuts, func(f fanOut) bool { return f.overdue })
}

// peek calls visit for up to n of the slots that a fan-out has yet to reach.
func (d *Delivery) peek(f *fanOut, n int, visit func(slot uint32)) {
	if !f.all {
		d.groups.Peek(f.group, f.cursor, n, visit)
		return
	}
	for slot := f.cursor; slot < min(f.until, f.cursor+uint32(n)); slot++ {
		visit(slot)
	}
}
