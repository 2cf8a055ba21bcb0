package routing

import (
	"bytes"
	"cmp"
	"hash/crc32"
	"slices"
	"time"
)

// statuses tells the members whether this node accepts partitions, and compares the member lists.
type statuses struct {
	*peers

	digest uint32 // of this node's member list
	due    bool
	sentAt time.Duration

	agreement
}

type peerStatus struct {
	owning    bool          // it accepts partitions
	digest    uint32        // 0 until its first status
	members   []uint32      // its member list, sorted; known only while the digests differ
	strangers []stranger    // the working nodes in that list that this node does not know
	differs   time.Duration // since when the digests differ
	listSent  []byte        // the last record with this node's list
	statusAt  time.Duration // when its last status arrived
	untold    bool          // only a new member has reported this node's digest to it
}

// stranger is a node in a member's list.
type stranger struct {
	hash  uint32 // of its name
	epoch uint32 // see hashEpoch
}

// hashEpoch returns 31 bits, and never 0.
func hashEpoch(epoch string) uint32 { return max(1, crc32.ChecksumIEEE([]byte(epoch))>>1) }

const (
	flagOwning = 1 << iota
	flagLeft

	flagInactive = 1 << 32 // beside a member's hash: it does not respond, or the keepers do not list it
	epochShift   = 33      // beside the hash of an active member: the hash of its epoch
)

// compareAfter is how long member lists may differ after a change. A member that still lacks a node then loses its
// partitions, so in a slow fleet a shorter time would move them back and forth.
func (st *statuses) compareAfter() time.Duration { return max(time.Second, st.host.Limits().Silence/3) }

func (st *statuses) record() writer {
	w, flags := writer{kindStatus}, uint64(0)
	if st.self.owning {
		flags |= flagOwning
	}
	if st.self.state.Left() {
		flags |= flagLeft
	}
	w.uint(flags)
	w.uint(uint64(st.digest))
	return w
}

func (st *statuses) recordWithList() writer {
	w := st.record()
	for _, p := range st.sorted {
		if p.state.Left() || p.state.Unresponsive() || st.view.Unlisted(p.Name) {
			w.uint(uint64(p.hash) | flagInactive)
		} else {
			w.uint(uint64(p.hash) | uint64(hashEpoch(p.Epoch))<<epochShift)
		}
	}
	return w
}

func (st *statuses) sendTo(p *peer) {
	p.listSent, p.untold = nil, false
	st.send(p, st.record(), true)
}

func (st *statuses) broadcast() {
	st.due, st.awaited, st.sentAt = false, false, st.host.Now()
	for _, p := range st.sorted {
		p.untold = false
	}
	st.sendToOthers(st.record())
}

// listChanged must be followed by sendDue.
func (st *statuses) listChanged() {
	st.digest, st.due = 0, len(st.sorted) > 1
	for _, p := range st.sorted {
		st.digest += p.hash
		p.strangers = st.unknown(p.strangers)
	}
}

// unknown removes the members of this node.
func (st *statuses) unknown(nodes []stranger) []stranger {
	if len(nodes) == 0 {
		return nil
	}
	known := make(map[uint32]bool, len(st.sorted))
	for _, p := range st.sorted {
		known[p.hash] = true
	}
	return slices.DeleteFunc(nodes, func(s stranger) bool { return known[s.hash] })
}

// sendDue sends a changed digest at most once in two paces, and the whole list to the members that still
// differ after that. A member without keepers gets the list at once, because it has no other source.
func (st *statuses) sendDue(now time.Duration) {
	if st.due && now-st.sentAt >= 2*st.pace() {
		st.broadcast()
	}
	st.reportAgreement(now)
	var list []byte
	for _, p := range st.sorted {
		if p.digest == st.digest || p.digest == 0 || p.state.Down() {
			p.differs, p.listSent = 0, nil
			continue
		}
		p.differs = cmp.Or(p.differs, now)
		if now-max(p.differs, st.listAt+2*st.pace()) < st.compareAfter() && !st.view.Unlisted(p.Name) {
			continue
		}
		if p.listSent != nil && p.state.Unresponsive() { // further lists would keep a slow member from catching up
			continue
		}
		if list == nil {
			list = st.recordWithList()
		}
		if !bytes.Equal(list, p.listSent) {
			p.listSent = list
			st.send(p, list, true)
		}
	}
}

// read applies a status record, and reports whether the member's role may have changed.
func (st *statuses) read(from *peer, r *reader) (changed bool) {
	flags, digest := r.Uint(), uint32(r.Uint())
	var members []uint32
	var active []stranger
	for r.More() {
		hash := r.Uint()
		members = append(members, uint32(hash))
		if hash&flagInactive == 0 && from.current {
			active = append(active, stranger{uint32(hash), uint32(hash >> epochShift)})
		}
	}
	slices.Sort(members)
	owning, left := flags&flagOwning != 0, flags&flagLeft != 0 || from.state.Left() // until its next hello
	changed = owning != from.owning || left != from.state.Left() || members != nil || from.members != nil
	if members != nil || digest != from.digest {
		from.members, from.strangers = members, st.unknown(active)
	}
	from.owning, from.digest, from.statusAt = owning, digest, st.host.Now()
	if from.untold { // it may have missed the report
		st.sendTo(from)
	}
	st.view.SetLeft(from.state, left)
	return changed
}

// eligible reports whether partitions can be routed to a member. A member that has lost its keepers
// may not know a newer node, and would leave out that node's receivers.
func (st *statuses) eligible(p *peer) bool {
	if !p.owning || !st.live.has(p.slot) {
		return false
	}
	return p.members == nil || p.digest == st.digest || !slices.ContainsFunc(st.sorted, func(other *peer) bool {
		_, known := slices.BinarySearch(p.members, other.hash)
		return !known && !other.state.Down() && !other.state.Left()
	})
}

func (st *statuses) agreed() bool {
	return !slices.ContainsFunc(st.sorted, func(p *peer) bool { return p != st.self && st.live.has(p.slot) && p.digest != st.digest })
}
