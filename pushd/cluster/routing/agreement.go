package routing

import (
	"slices"
	"time"
)

// A new node gets the digest of every member's list when they greet it. If all are equal, it reports that to each
// member, which saves a status record between every pair of nodes. Without that report, the members send
// their digests to each other as after any other change.

// agreement is the part of statuses that handles these reports.
type agreement struct {
	joinedAt time.Duration // when this node got its first members; 0 once it has no report to send
	awaited  bool          // the due broadcast waits for the report of a new member
}

// noteOwnJoin must be called when this node gets its first members.
func (st *statuses) noteOwnJoin() { st.joinedAt = st.host.Now() }

// awaitAgreement must be called before listChanged if the only change is one new member.
func (st *statuses) awaitAgreement() {
	if !st.due {
		st.awaited, st.sentAt = true, st.host.Now()
	}
}

func (st *statuses) reportAgreement(now time.Duration) {
	if st.joinedAt == 0 || now-st.joinedAt >= 2*st.pace() { // the members have stopped waiting
		st.joinedAt = 0
		return
	}
	if slices.ContainsFunc(st.sorted, func(p *peer) bool {
		return p != st.self && (!p.greeted || !st.live.has(p.slot) || p.digest != st.digest)
	}) {
		return
	}
	w := writer{kindAgreed}
	w.uint(uint64(st.digest))
	w.age(now - st.joinedAt)
	st.sendToOthers(w)
	st.joinedAt = 0
}

func (st *statuses) onAgreed(from *peer, r *reader) {
	digest, age := uint32(r.Uint()), r.age()
	if r.Failed() || !st.awaited || digest != st.digest {
		return
	}
	// A member's own status may be newer than the report. A record is under way for less than Silence.
	since := st.host.Now() - age - st.host.Limits().Silence
	if slices.ContainsFunc(st.sorted, func(p *peer) bool {
		return p != st.self && p != from && (p.statusAt >= since || p.digest == 0 || p.members != nil)
	}) {
		return
	}
	st.due, st.awaited = false, false
	for _, p := range st.sorted {
		if p != st.self && p != from {
			p.digest, p.untold = digest, true
		}
	}
}
