// Package partition maps users and groups to partitions, and partitions to nodes. Every node
// computes the same result from the same list of members, so the table itself is never sent.
package partition

import (
	"slices"

	"github.com/pushfleet/pushfleet/pushd/memory/keyed"
)

// ID is the number of a partition. It needs only 16 bits, but maps are faster with 32-bit keys.
type ID uint32

// Everyone stands for broadcasts. No gateway follows it, so its messages go to all gateways.
const Everyone ID = Count

// Ordering returns the partition whose owner orders the messages of p. That is p itself, except for Everyone.
func (p ID) Ordering() ID {
	if p == Everyone {
		return 0
	}
	return p
}

// Name is the hash of a user or group; 0 is everyone. Two names with one hash only share their
// routing: a gateway compares the whole name before it delivers.
type Name uint64

const groupBit Name = 1 << 63

// NameOf hashes a name. A group without a name is everyone.
func NameOf(group bool, name []byte) Name {
	if len(name) == 0 {
		return 0
	}
	h := max(1, Name(hash(name))&^groupBit)
	if h.isPinned() {
		h &^= groupBit >> 1
	}
	if group {
		h |= groupBit
	}
	return h
}

// IsUser reports whether the name is neither a group nor everyone.
func (n Name) IsUser() bool { return n != 0 && n&groupBit == 0 }

// Partition returns the partition of a name.
func (n Name) Partition() ID {
	if n == 0 {
		return Everyone
	}
	if n.isPinned() {
		return Region(n>>regionShift%RegionsMax).First() + ID(n&pinnedHash%PerRegion)
	}
	return ID(n % Count)
}

func hash(b []byte) uint64 {
	key := keyed.Key{0: 3}
	return key.Sum(b)
}

// Table holds the home node of each partition, as an index into the list given to Assign.
type Table []uint16

// Assign spreads the partitions over nodes, whose names must be sorted. It is Maglev hashing
// (Eisenbud et al., NSDI 2016): the shares differ by at most one partition, and few partitions
// move between the other nodes when a node joins or leaves.
func Assign(nodes []string) Table {
	const free = 1<<16 - 1
	t := Table(slices.Repeat([]uint16{free}, Count))
	next, step := make([]uint32, len(nodes)), make([]uint32, len(nodes))
	for i, node := range nodes {
		h := hash([]byte(node))
		next[i], step[i] = uint32(h%Count), 1+uint32((h>>32)%(Count-1))
	}
	for taken := range Count {
		i := taken % len(nodes)
		for t[next[i]] != free {
			next[i] = (next[i] + step[i]) % Count
		}
		t[next[i]] = uint16(i)
	}
	return t
}

// Owner returns the home node of a partition if it is eligible, and otherwise the first eligible
// standby. Standbys differ by partition, which spreads a failed node's load. At least one node must
// be eligible.
func (t Table) Owner(p ID, eligible []bool) int {
	at, step := uint32(p), 1+(uint32(p)*2654435761>>8)%(Count-1)
	for !eligible[t[at]] {
		at = (at + step) % Count
	}
	return int(t[at])
}
