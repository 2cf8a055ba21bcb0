package router

import "iter"

// Positions yields the groups of a connection, the last joined first. With each comes the value of SetPosition, or 0.
// The node keeps these positions for a client that does not keep them itself.
func (m *Members) Positions(head GLink) iter.Seq2[uint32, uint64] {
	return func(yield func(uint32, uint64) bool) {
		for i := uint32(head); i != 0; i = uint32(m.rec(i).conn) {
			if !yield(m.rec(i).group, m.position(i)) {
				return
			}
		}
	}
}

// SetPosition records a connection's position in a group, if it is a member.
func (m *Members) SetPosition(group uint32, head GLink, position uint64) {
	for i := uint32(head); i != 0; i = uint32(m.rec(i).conn) {
		if m.rec(i).group == group {
			m.setPosition(i, position)
			return
		}
	}
}

// SetPositions restores the values of Positions, in their order.
func (m *Members) SetPositions(head GLink, positions []uint64) {
	for i := uint32(head); i != 0 && len(positions) > 0; i = uint32(m.rec(i).conn) {
		m.setPosition(i, positions[0])
		positions = positions[1:]
	}
}

func (m *Members) position(i uint32) uint64 {
	if chunk := m.places[i>>chunkBits]; chunk != nil {
		return chunk[i&(1<<chunkBits-1)]
	}
	return 0
}

func (m *Members) setPosition(i uint32, position uint64) {
	if m.position(i) == position {
		return
	}
	if m.places[i>>chunkBits] == nil {
		m.places[i>>chunkBits] = make([]uint64, 1<<chunkBits)
	}
	m.places[i>>chunkBits][i&(1<<chunkBits-1)] = position
}
