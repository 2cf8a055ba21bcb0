package partition

// Set is a set of common partitions, with one bit for each. Its bytes are part of the protocol between nodes.
type Set [Count/8 + 1]byte

// Has reports whether the set has a partition.
func (s *Set) Has(id ID) bool { return s[id/8]&(1<<(id%8)) != 0 }

// Add adds a partition.
func (s *Set) Add(id ID) { s[id/8] |= 1 << (id % 8) }

// Merge adds the partitions of another set, whose trailing zero bytes may be missing.
func (s *Set) Merge(other []byte) {
	for i := range min(len(s), len(other)) {
		s[i] |= other[i]
	}
}

// OfUser returns the common partition of a user, whether or not the name is pinned to a region.
func OfUser(user []byte) ID { return NameOf(false, user).Partition() }
