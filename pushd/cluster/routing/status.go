package routing

import (
	"bytes"
	"cmp"
	"hash/crc32"
	"slices"
	"sync"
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
	unlisted  []stranger    // the same for the nodes that the keepers do not list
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
	epochShift   = 33      // beside the hash of a member that responds: the hash of its epoch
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
		entry := uint64(p.hash)
		responds := !p.state.Left() && !p.state.Unresponsive()
		if responds {
			entry |= uint64(hashEpoch(p.Epoch)) << epochShift
		}
		if !responds || st.view.Unlisted(p.Name) {
			entry |= flagInactive
		}
		w.uint(entry)
	}
	return w
}

func (st *statuses) sendTo(p *peer) {
	p.listSent, p.untold = nil, false
	st.send(p, st.record(), true)
}

// greet sends the first status. If the member cannot know all nodes, it learns so before it routes a message.
func (st *statuses) greet(p *peer) {
	st.sendTo(p)
	if len(st.unlistedMembers()) > 0 {
		st.send(p, st.recordWithList(), true)
	}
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
		p.strangers, p.unlisted = st.unknown(p.strangers), st.unknown(p.unlisted)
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
// differ after that. While a member lacks the keepers, the list goes out at once, because the lists will not become equal.
func (st *statuses) sendDue(now time.Duration) {
	if st.due && now-st.sentAt >= 2*st.pace() {
		st.broadcast()
	}
	st.reportAgreement(now)
	var list []byte
	urgent := sync.OnceValue(func() bool { return len(st.unlistedMembers()) > 0 })
	for _, p := range st.sorted {
		if p.digest == st.digest || p.digest == 0 || p.state.Down() {
			p.differs, p.listSent = 0, nil
			continue
		}
		p.differs = cmp.Or(p.differs, now)
		if now-max(p.differs, st.listAt+2*st.pace()) < st.compareAfter() && len(p.unlisted) == 0 && !urgent() {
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
	var active, unlisted []stranger
	for r.More() {
		hash := r.Uint()
		members = append(members, uint32(hash))
		switch s := (stranger{uint32(hash), uint32(hash >> epochShift)}); {
		case !from.greeted:
		case hash&flagInactive == 0:
			active = append(active, s)
		case s.epoch != 0:
			unlisted = append(unlisted, s)
		}
	}
	slices.Sort(members)
	owning, left := flags&flagOwning != 0, flags&flagLeft != 0 || from.state.Left() // until its next hello
	changed = owning != from.owning || left != from.state.Left() || members != nil || from.members != nil
	if members != nil || digest != from.digest {
		from.members, from.strangers, from.unlisted = members, st.unknown(active), st.unknown(unlisted)
	}
	from.owning, from.digest, from.statusAt = owning, digest, st.host.Now()
	if from.untold { // it may have missed the report
		st.sendTo(from)
	}
	st.view.SetLeft(from.state, left)
	return changed
}

// eligible reports whether partitions can be routed to a member.
func (st *statuses) eligible(p *peer) bool {
	return p.owning && st.live.has(p.slot) && !st.lacksMember(p)
}

// listOf returns the list of a reachable member, or nil unless it is known to differ from this node's list.
func (st *statuses) listOf(p *peer) []uint32 {
	if p.digest == st.digest || !st.live.has(p.slot) {
		return nil
	}
	return p.members
}

func lists(members []uint32, p *peer) bool {
	_, found := slices.BinarySearch(members, p.hash)
	return found
}

// lacksMember reports whether a member does not know a working node, and would leave out that node's receivers.
// That lasts while one of the two cannot reach the keepers.
func (st *statuses) lacksMember(p *peer) bool {
	if p == st.self {
		return slices.ContainsFunc(st.sorted, func(other *peer) bool {
			return st.listOf(other) != nil && len(other.strangers)+len(other.unlisted) > 0
		})
	}
	list := st.listOf(p)
	return list != nil && slices.ContainsFunc(st.sorted, func(other *peer) bool { return st.live.has(other.slot) && !lists(list, other) })
}

// unlistedMembers returns the reachable members that the keepers do not list. A new node does not know them.
func (st *statuses) unlistedMembers() (all []*peer) {
	for _, p := range st.sorted {
		if p != st.self && st.live.has(p.slot) && st.view.Unlisted(p.Name) {
			all = append(all, p)
		}
	}
	return all
}

// omittedBy returns the unlisted members that an owner may not know, as of its last record.
func (st *statuses) omittedBy(owner *peer) []*peer {
	if owner == st.self || owner.digest == st.digest {
		return nil
	}
	return slices.DeleteFunc(st.unlistedMembers(), func(p *peer) bool { return p == owner || lists(owner.members, p) })
}

// common marks the members that all nodes know, and that know all working nodes. Every node finds the same ones,
// however the lists differ. The result is nil if that includes all members, or too few to carry the load.
func (st *statuses) common() []bool {
	var differing [][]uint32
	for _, p := range st.sorted {
		if list := st.listOf(p); list != nil {
			differing = append(differing, list)
		}
	}
	common, count := make([]bool, len(st.sorted)), 0
	for i, p := range st.sorted {
		common[i] = !slices.ContainsFunc(differing, func(list []uint32) bool { return !lists(list, p) }) && !st.lacksMember(p)
		if common[i] {
			count++
		}
	}
	if count == len(common) || 2*count < len(common) {
		return nil
	}
	return common
}

func (st *statuses) agreed() bool {
	return !slices.ContainsFunc(st.sorted, func(p *peer) bool { return p != st.self && st.live.has(p.slot) && p.digest != st.digest })
}
