package mailbox

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// A guest has no replay buffer and no acknowledgements. Its position covers only the stored messages of its groups.

// guestPosition is lastWritten for a guest.
func (fr *frames) guestPosition(slot uint32, c *conn.Conn, p *framePosition) bool {
	*p = framePosition{user: store.Hash(nil)}
	g := fr.table.box(slot, toGroups)
	if g == nil { // the position covers the groups that the guest joins later
		if fr.table.exists() && c.Groups == 0 && fr.store.Inbox.Keeps() {
			p.groups = fr.shards.reader(0).Last()
		}
		return p.groups != 0
	}
	g.settle(c)
	p.groups = g.sent
	p.shard = g.shard
	if g.sent == 0 {
		p.came = store.CameOnce
	}
	return true
}

// ResumeGuest continues after a guest's position. It returns false if stored messages may be missing.
func (m *Set) ResumeGuest(slot uint32, c *conn.Conn, p wire.Pos) bool {
	if c.Groups == 0 || p.Epoch != "" && !coversStore(p) {
		return true
	}
	if !m.table.exists() || !coversStore(p) {
		return false
	}
	g := m.table.box(slot, toGroups)
	if g == nil { // the position proves that there is a store
		g = m.add(slot, toGroups)
	}
	m.due.schedule(slot)
	if g == nil || p.Groups == 0 || store.ShardOf(p.Groups) != g.shard {
		return false
	}
	m.resumeAt(slot, g, "", p.Groups, p.Epoch != m.node.Epoch && m.store.Inbox.Alone(), false)
	return true
}
