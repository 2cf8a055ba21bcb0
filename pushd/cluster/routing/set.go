package routing

import "math/bits"

// slot is the number of a member on this node. It is reused after the member is gone.
type slot uint16

// set is a set of members.
type set []uint64

func (s set) word(i int) uint64 {
	if i < len(s) {
		return s[i]
	}
	return 0
}

func (s set) has(m slot) bool { return s.word(int(m>>6))&(1<<(m&63)) != 0 }

func (s *set) put(m slot, in bool) {
	for int(m>>6) >= len(*s) {
		*s = append(*s, 0)
	}
	if (*s)[m>>6] &^= 1 << (m & 63); in {
		(*s)[m>>6] |= 1 << (m & 63)
	}
}

// appendExcept appends the members that are not in other.
func (s set) appendExcept(dst []slot, other set) []slot {
	for i, w := range s {
		for w &^= other.word(i); w != 0; w &= w - 1 {
			dst = append(dst, slot(i<<6+bits.TrailingZeros64(w)))
		}
	}
	return dst
}

func (s set) within(other set) bool {
	for i, w := range s {
		if w&^other.word(i) != 0 {
			return false
		}
	}
	return true
}

func (s set) intersects(other set) bool {
	for i, w := range s {
		if w&other.word(i) != 0 {
			return true
		}
	}
	return false
}

func (s set) count() (n int) {
	for _, w := range s {
		n += bits.OnesCount64(w)
	}
	return n
}
