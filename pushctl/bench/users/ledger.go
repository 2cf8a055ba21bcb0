package users

import (
	"slices"
	"time"
)

// A stream is the messages to one user that arrive in order: those of a layer of rooms, or one of these.
const (
	directStream = roomsPerUser + iota
	storedStream
	streams
)

// gapWithin is the time after a message in which a gap frame accounts for its loss.
const gapWithin = 5 * time.Minute

// entry is one published message. Times count from the start of the run.
type entry struct {
	due       time.Duration
	confirmed time.Duration // 0 until a server has accepted it
	target    int32         // a user, or the number of a room
	stream    int32
	received  uint32 // a bit for each recipient
}

// account is the history of one user.
type account struct {
	since  time.Duration // the first login; 0 before it
	newest [streams]uint32
	gaps   []time.Duration
}

// ledger compares what was published with what the clients received. It is not safe for concurrent use.
type ledger struct {
	*population
	entries  []entry
	accounts []account
}

func newLedger(p *population) *ledger {
	return &ledger{population: p, accounts: make([]account, p.size())}
}

// add returns the number of a new message.
func (l *ledger) add(e entry) uint32 {
	l.entries = append(l.entries, e)
	return uint32(len(l.entries))
}

func (l *ledger) recipients(e *entry) []int32 {
	if e.stream < roomsPerUser {
		return l.members(room{e.stream, e.target})
	}
	return []int32{e.target}
}

// outcome judges one delivery.
type outcome int

const (
	delivered outcome = iota
	repeated
	reordered // after a message that was published after its confirmation
	foreign   // not meant for this user
)

func (l *ledger) receive(user int, number uint32) (*entry, outcome) {
	if number == 0 || int(number) > len(l.entries) {
		return nil, foreign
	}
	e := &l.entries[number-1]
	place := slices.Index(l.recipients(e), int32(user))
	switch {
	case place < 0:
		return e, foreign
	case e.received&(1<<place) != 0:
		return e, repeated
	}
	e.received |= 1 << place
	newest := &l.accounts[user].newest[e.stream]
	if *newest > number && e.confirmed != 0 && e.confirmed < l.entries[*newest-1].due {
		return e, reordered
	}
	*newest = max(*newest, number)
	return e, delivered
}

// Audit counts the deliveries that are owed, because a server confirmed the message after the user's first login.
type Audit struct {
	Owed        int64
	Reported    int64 // missing, with a gap
	Lost        int64 // missing without a gap
	StoredLost  int64 // missing stored messages, with or without a gap
	Unconfirmed int64 // messages that no server accepted
}

func (l *ledger) audit() (a Audit) {
	for i := range l.entries {
		e := &l.entries[i]
		if e.confirmed == 0 {
			a.Unconfirmed++
			continue
		}
		for place, user := range l.recipients(e) {
			account := &l.accounts[user]
			if account.since == 0 || account.since > e.due {
				continue
			}
			a.Owed++
			switch {
			case e.received&(1<<place) != 0:
			case e.stream == storedStream:
				a.StoredLost++
			case slices.ContainsFunc(account.gaps, func(at time.Duration) bool { return at >= e.due && at < e.due+gapWithin }):
				a.Reported++
			default:
				a.Lost++
			}
		}
	}
	return a
}
