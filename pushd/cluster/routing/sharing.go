package routing

import (
	"bytes"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// Only a connection with several users can observe the order of messages to different users. So an entry node may
// have such messages in flight together, unless both users share connections.
//
// A gateway announces the partitions of these users to all members, once for each partition. An entry node confirms
// that when its earlier messages have an outcome, and the further user's login takes effect only then. Partitions
// are never withdrawn, so a process sends a limited number of announcements.

// sharing knows the partitions whose users may share a connection with another user.
type sharing struct {
	*peers
	entry    *entry
	requests *requests
	statuses *statuses

	own     partition.Set  // of this gateway
	all     *partition.Set // of the fleet; replaced with each change, because other goroutines read it
	current *announcement  // sent, and not confirmed by all members; or nil
	next    *announcement  // not sent yet; or nil
	owed    []owedAnswer

	complete   bool   // every gateway announces its partitions to this node
	completeAt uint64 // the revision at which complete was computed
}

type announcement struct {
	partitions []partition.ID
	missing    int // confirmations
	waiters    []*waiter
}

// owedAnswer confirms an announcement once the messages up to a number have an outcome.
type owedAnswer struct {
	to             *peer
	serial, number uint64
}

// share adds partitions of this gateway.
func (sh *sharing) share(ids []partition.ID) {
	var added []partition.ID
	for _, id := range ids {
		if !sh.own.Has(id) {
			sh.own.Add(id)
			added = append(added, id)
		}
	}
	if len(added) == 0 {
		return
	}
	if sh.next == nil {
		sh.next = &announcement{}
	}
	sh.next.partitions = append(sh.next.partitions, added...)
}

func (sh *sharing) await(done func(confirmed bool)) (waits bool) {
	last := sh.next
	if last == nil {
		last = sh.current
	}
	if last != nil {
		last.waiters = append(last.waiters, &waiter{since: sh.host.Now(), done: done})
	}
	return last != nil
}

// advance ends the current announcement if it is confirmed, sends the next one, and confirms those of the members.
func (sh *sharing) advance() {
	if sh.current != nil && sh.current.missing == 0 {
		for _, w := range sh.current.waiters {
			w.done(true)
		}
		sh.current = nil
	}
	if sh.current == nil && sh.next != nil && sh.allGreeted() {
		sh.current, sh.next = sh.next, nil
		sh.announce(sh.current)
	}
	for len(sh.owed) > 0 && !sh.entry.awaitsUserMessage(sh.owed[0].number) {
		sh.sendAnswer(sh.owed[0].to, &Answer{Serial: sh.owed[0].serial}, true)
		sh.owed = sh.owed[1:]
	}
}

// allGreeted reports whether each reachable member has sent its hello, after which it confirms announcements.
func (sh *sharing) allGreeted() bool {
	return !slices.ContainsFunc(sh.sorted, func(p *peer) bool { return p != sh.self && sh.live.has(p.slot) && p.helloReceived == 0 })
}

// announce includes this node, which is an entry node too. A member that is down gets the partitions in the next hello.
func (sh *sharing) announce(a *announcement) {
	for _, p := range sh.sorted {
		serial := uint64(0)
		if p.greeted && !p.state.Down() {
			a.missing++
			serial = sh.requests.ask(p, nil, func(*Answer) { a.missing-- })
		}
		w := writer{kindShared}
		w.uint(serial)
		for _, id := range a.partitions {
			w.partition(id)
		}
		sh.send(p, w, true)
	}
}

func (sh *sharing) onShared(from *peer, r *reader) {
	serial, all := r.Uint(), *sh.all
	for r.More() {
		all.Add(partition.ID(r.UintUpTo(partition.Count - 1)))
	}
	sh.replace(all)
	sh.owed = append(sh.owed, owedAnswer{from, serial, sh.entry.number})
}

func (sh *sharing) replace(all partition.Set) {
	if all != *sh.all {
		sh.all = new(all)
	}
}

// ownBytes and merge write and read the partitions in a hello record.
func (sh *sharing) ownBytes() []byte { return bytes.TrimRight(sh.own[:], "\x00") }

func (sh *sharing) merge(partitions []byte) {
	if len(partitions) > 0 {
		all := *sh.all
		all.Merge(partitions)
		sh.replace(all)
	}
}

func (sh *sharing) partitions() *partition.Set {
	if sh.completeAt != sh.revision {
		sh.checkComplete()
	}
	if !sh.complete {
		return nil
	}
	return sh.all
}

// checkComplete needs agreement on the members, because an owner could otherwise send to a gateway that this node
// does not know.
func (sh *sharing) checkComplete() {
	silent := func(p *peer) bool { return !p.state.Left() && (p.state.Down() || !p.greeted) }
	sh.complete = len(sh.sorted) > 1 && sh.statuses.agreed() && !slices.ContainsFunc(sh.sorted, silent)
	sh.completeAt = sh.revision
}

func (sh *sharing) tick(now, silence time.Duration) {
	sh.checkComplete()
	for _, a := range []*announcement{sh.current, sh.next} {
		if a != nil {
			expireQueue(&a.waiters, now-2*silence)
		}
	}
}
