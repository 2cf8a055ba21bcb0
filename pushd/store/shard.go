package store

import (
	"errors"
	"time"
)

// Shard numbers the replica sets of a store: 0 is the main shard, and the added ones follow in their order.
// Each has an order of its own, and a range of positions that no other shard uses.
type Shard uint8

// ShardCount is the most shards that a store can have.
const ShardCount = 17

// The main shard has the positions below addedFrom. All stay below 2^53, for JSON readers.
const (
	addedFrom = 1 << 52
	addedBits = 48                  // of the range of an added shard
	addedTime = 1_750_000_000 * 1e6 // µs since 1970 at which such a range begins; it lasts 35 years
)

// ShardOf returns the shard in whose range a position lies.
func ShardOf(position uint64) Shard {
	if position < addedFrom {
		return 0
	}
	return Shard(min(1+(position-addedFrom)>>addedBits, ShardCount))
}

// FirstPosition numbers a new stream from above all positions of a lost one, provided that the lost one took
// fewer than a million messages a second on average, or a quarter of that in an added shard.
func (s Shard) FirstPosition(now time.Time) uint64 {
	if s == 0 {
		return uint64(now.UnixMicro())
	}
	return addedFrom + uint64(s-1)<<addedBits + uint64(max(4, now.UnixMicro()-addedTime)/4)
}

// Layout is one assignment of names to shards. It never changes: a node replaces it.
type Layout interface {
	// ShardOf returns the shard of a user or group.
	ShardOf(name string) Shard
	// Reader returns what the node has read of a shard.
	Reader(Shard) Reader
	// Add counts a connection of a user or a member of a group, so that the name's shard forwards its
	// messages to this node. Remove undoes it.
	Add(group bool, name string)
	Remove(group bool, name string)
	// Moves is the number of prefixes outside the main shard. Layouts with the same number agree on all names.
	Moves() int
	// Counts reports whether Add does anything. The nodes of a store with one shard get all messages.
	Counts() bool
}

// ErrOtherShard is the error for following a group that is not in the user's shard.
var ErrOtherShard = errors.New("the user and the group are in different store shards: use a group whose name has the same prefix as the user's name, or see pushctl shards")
