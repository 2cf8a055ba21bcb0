package position

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// A position gives no right to read. A client can make one up, or keep a real one from before it joined a group, and
// no node records when that was. So the rule looks only at the membership and at the age of the message.

// mayReplay reports whether a connection may get a message that was read from the store. In a group that the client
// has joined by itself, a message is history if it was stored more than replay.ttl before the connection opened.
func (m *Mailboxes) mayReplay(c *conn.Conn, one *store.Message) bool {
	if !one.Group || m.node.Verifier == nil && !c.Is(conn.FlagGuest) { // without tokens, clients assign their own groups
		return true
	}
	age := time.Since(time.UnixMilli(one.Time))
	connected := time.Duration(reactor.MS(m.node.Clock.Now())-c.Opened()) * time.Millisecond
	if age <= connected+m.node.RouterKnobs.ReplayTTL.Get() {
		return true
	}
	group := string(one.To)
	return m.tracker.follows.origin(c, group)&(router.ByToken|router.ByBackEnd) != 0 || m.node.HasHistory(group)
}

// withhold returns the messages that a connection may get, and sends one gap for the others.
func (m *Mailboxes) withhold(slot uint32, c *conn.Conn, b *mailbox, messages []store.Message) []store.Message {
	refused := func(one store.Message) bool { return !b.Has(one.Seq) && !m.mayReplay(c, &one) }
	if !slices.ContainsFunc(messages, refused) {
		return messages
	}
	allowed := slices.DeleteFunc(slices.Clone(messages), refused)
	m.jump(slot, c, "", func() bool {
		upto := messages[len(messages)-1].Seq
		if len(allowed) > 0 {
			upto = allowed[0].Seq - 1
		}
		b.Advance(max(b.At, upto))
		return true
	})
	return allowed
}
