package link

import (
	"encoding/binary"
	"maps"
	"slices"
	"sync"
)

// Mesh is the links of one node, which carry frames for each other. The zero value has no links.
// It is safe for concurrent use.
type Mesh struct {
	// Heard is called when a third node passes on a frame from a node without a link. It may be nil.
	Heard func(node string)

	mu     sync.Mutex
	links  map[string]*Link
	sorted []*Link
}

// Set replaces the links, and keeps the map. The keys are the values of Config.Peer.
func (m *Mesh) Set(links map[string]*Link) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.links, m.sorted = links, nil
	for _, name := range slices.Sorted(maps.Keys(links)) {
		m.sorted = append(m.sorted, links[name])
	}
}

func (m *Mesh) find(node string) *Link {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.links[node]
}

// thirdAfter returns the next link after previous that can carry the frames of l, or nil.
func (m *Mesh) thirdAfter(previous, l *Link) *Link {
	m.mu.Lock()
	links := m.sorted
	m.mu.Unlock()
	at := slices.Index(links, previous)
	if at < 0 {
		at = int(l.incarnation >> 48) // spreads the links over the third nodes
	}
	for i := range links {
		if third := links[(at+1+i)%len(links)]; third != l && third.canCarry() {
			return third
		}
	}
	return nil
}

// receive handles an envelope from the peer of l.
func (m *Mesh) receive(l *Link, b []byte) error {
	if len(b) < envelopeHead || b[1] > legFromThird || m == nil {
		return errFrame
	}
	end := envelopeHead + int(binary.LittleEndian.Uint16(b[4:]))
	if end > len(b) {
		return errFrame
	}
	leg, name, frame := b[1], string(b[envelopeHead:end]), b[end:]
	switch other := m.find(name); {
	case other == l:
		return errFrame
	case other != nil && leg == legToThird:
		other.carry(legFromThird, l.c.Peer, frame)
	case other != nil:
		return other.receiveForReader(frame, l)
	case leg == legFromThird && m.Heard != nil:
		m.Heard(name)
	}
	return nil
}
