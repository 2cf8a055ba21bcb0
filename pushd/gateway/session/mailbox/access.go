package mailbox

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// mayReplay reports whether a connection may get a message that was read from the store. A guest can make up any
// position, so messages that were stored more than replay.ttl before it connected need groups.history. For users, the
// store has applied store.Ask.Limited.
func (r *backlog) mayReplay(c *conn.Conn, one *store.Message) bool {
	if !c.Is(conn.FlagGuest) {
		return true
	}
	age := time.Since(time.UnixMilli(one.Time))
	connected := time.Duration(reactor.MS(r.node.Clock.Now())-c.Opened()) * time.Millisecond
	return age <= connected+r.node.RouterKnobs.ReplayTTL.Duration.Get() || r.node.HasHistory(string(one.To))
}

// withhold returns the messages that a connection may get, and sends one gap for the others.
func (r *backlog) withhold(slot uint32, c *conn.Conn, b *mailbox, messages []store.Message) []store.Message {
	refused := func(one store.Message) bool { return !b.Has(one.Seq) && !r.mayReplay(c, &one) }
	if !slices.ContainsFunc(messages, refused) {
		return messages
	}
	allowed := slices.DeleteFunc(slices.Clone(messages), refused)
	r.jump(slot, c, "", func() bool {
		upto := messages[len(messages)-1].Seq
		if len(allowed) > 0 {
			upto = allowed[0].Seq - 1
		}
		b.Advance(max(b.At, upto))
		return true
	})
	return allowed
}
