package mailbox

import (
	"iter"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// boxTable is the memory of a loop's mailboxes. A copy refers to the same mailboxes, so each part holds one by value.
// The zero value is for a node that cannot have a store.
type boxTable struct {
	first []uint32 // by slot, the index of its first mailbox
	boxes []mailbox
	free  *slab.Slots
}

func (t *boxTable) exists() bool { return t.first != nil }

// has reports whether a connection has a mailbox. The table must exist.
func (t *boxTable) has(slot uint32) bool { return t.first[slot] != 0 }

// of yields the mailboxes of a connection. The table must exist.
func (t *boxTable) of(slot uint32) iter.Seq[*mailbox] {
	return func(yield func(*mailbox) bool) {
		for i := t.first[slot]; i != 0; i = t.boxes[i].next {
			if !yield(&t.boxes[i]) {
				return
			}
		}
	}
}

// insert returns nil if the table is full.
func (t *boxTable) insert(slot uint32, b mailbox) *mailbox {
	i, ok := t.free.Take()
	if !ok {
		return nil
	}
	b.next = t.first[slot]
	t.boxes[i] = b
	t.first[slot] = i
	return &t.boxes[i]
}

// box returns the mailbox of a user on a connection, or nil.
func (t *boxTable) box(slot uint32, user uint64) *mailbox {
	if t.first == nil {
		return nil
	}
	for i := t.first[slot]; i != 0; i = t.boxes[i].next {
		if b := &t.boxes[i]; b.user == user {
			return b
		}
	}
	return nil
}

// sole returns the mailbox of the only user of a connection whose frames carry positions, or nil.
func (t *boxTable) sole(slot uint32, c *conn.Conn) *mailbox {
	if t.first == nil || !c.Is(conn.FlagResume) {
		return nil
	}
	for i := t.first[slot]; i != 0; i = t.boxes[i].next {
		if b := &t.boxes[i]; b.user != toGroups {
			return b
		}
	}
	return nil
}

// boxOf returns the mailbox whose position a stored message moves, or nil.
func (t *boxTable) boxOf(slot uint32, at slab.Origin) *mailbox {
	if b := t.box(slot, at.User); b != nil && (at.User != toGroups || b.shard == store.ShardOf(at.Seq)) {
		return b
	}
	return nil
}

// unread reports whether the store may have messages that a connection has not read.
func (t *boxTable) unread(slot uint32) bool {
	if t.first == nil {
		return false
	}
	for i := t.first[slot]; i != 0; i = t.boxes[i].next {
		if t.boxes[i].Unread {
			return true
		}
	}
	return false
}

// reading reports whether a connection is behind in a shard that is available.
func (t *boxTable) reading(slot uint32) bool {
	if !t.exists() {
		return false
	}
	for b := range t.of(slot) {
		if b.Behind() && !b.held {
			return true
		}
	}
	return false
}

func (t *boxTable) remove(slot uint32, tag uint64) {
	for at := &t.first[slot]; *at != 0; at = &t.boxes[*at].next {
		if i := *at; t.boxes[i].user == tag {
			*at = t.boxes[i].next
			t.free.Give(i)
			return
		}
	}
}

func (t *boxTable) removeAll(slot uint32) {
	if t.first == nil {
		return
	}
	for i := t.first[slot]; i != 0; i = t.boxes[i].next {
		t.free.Give(i)
	}
	t.first[slot] = 0
}

// nameOf returns the user of a connection whose name has a hash, or "".
func nameOf(conns *conn.Records, slot uint32, user uint64) string {
	for _, name := range conns.Users(slot) {
		if store.Hash([]byte(name)) == user {
			return name
		}
	}
	return ""
}
