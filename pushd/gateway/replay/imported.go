package replay

import (
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/meter/msclock"
)

// After the failure of an owner, the entry node sends its unconfirmed messages again. A gateway drops the messages
// that it has had, but not those that a client has had on another gateway. So a buffer keeps the IDs of a snapshot.

// imported is the IDs of a user's last messages on other nodes, oldest first.
type imported struct {
	ids []uint64
	at  uint32 // ms clock
}

// ImportedMS is how long the IDs are kept: longer than an entry node resends a message by default.
const ImportedMS = 60_000

// IDs returns the messages that a snapshot's client has had or is about to get, oldest first.
func (s *Snapshot) IDs() []uint64 {
	ids := slices.Clone(s.earlier)
	for _, e := range s.entries {
		if e.id > segmentMax && !slices.Contains(s.earlier, e.id) {
			ids = append(ids, e.id)
		}
	}
	return ids
}

// IDAt returns the ID of the message at a position, or 0.
func (b Buffer) IDAt(pos uint32) uint64 {
	at := b.First()
	for e := range b.all {
		if at++; at == pos && e.msg != 0 {
			return e.id
		}
	}
	return 0
}

// ImportIDs records the messages of a snapshot for Imported. The buffer must have no other client than those of
// the snapshot, because another client could still need the messages.
func (b Buffer) ImportIDs(s *Snapshot) {
	if ids := s.IDs(); len(ids) > 0 {
		limit := 2 * int(b.shard.pool.config.MessagesMax.Get())
		b.shard.imported[b.index] = imported{ids[max(0, len(ids)-limit):], b.shard.now()}
	}
}

// Imported reports whether the buffer's clients have had a message on another node, or out of its snapshot.
func (b Buffer) Imported(id uint64) bool {
	return len(b.shard.imported) > 0 && slices.Contains(b.shard.imported[b.index].ids, id)
}

// ExpireImports frees old IDs. Call it about once a second.
func (s *Shard) ExpireImports(now uint32) {
	if len(s.imported) == 0 || msclock.Since(now, s.sweptAt) < ImportedMS/4 {
		return
	}
	s.sweptAt = now
	maps.DeleteFunc(s.imported, func(_ uint32, i imported) bool { return msclock.Since(now, i.at) >= ImportedMS })
}
