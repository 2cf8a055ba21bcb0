package fleet

import (
	"context"
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// A node that stops offers its absent users to the other nodes. A node that takes a user
// subscribes to the user, and recalls the replay buffer as if the user had connected. Group logs follow in the same way.
const (
	kindOffer byte = 'O' // queries for users in field 1, and group logs in field 2
	kindTaken byte = 'T' // the last offer is complete

	offerUsers = 256
)

// reachable needs the fleet's lock.
func (f *Fleet) reachable() []*peer {
	return slices.DeleteFunc(f.sortedPeers(), func(p *peer) bool { return !f.view.Reaches(p.node) })
}

func (f *Fleet) takers() []*peer {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.reachable()
}

// Takes reports whether another node can take over replay buffers.
func (f *Fleet) Takes() bool { return len(f.takers()) > 0 }

// Fields of an offer.
const (
	fieldOfferUser  = 1
	fieldOfferGroup = 2
)

// HandOn gives users, and then the group logs, to the other nodes in turn, until ctx is done or none responds.
func (f *Fleet) HandOn(ctx context.Context, users iter.Seq[replay.Request]) (given, lost int) {
	takers := f.takers()
	offer, n := handover.Enc{kindOffer}, 0
	give := func() {
		for n > 0 && len(takers) > 0 && ctx.Err() == nil {
			p := takers[0]
			if takers = takers[1:]; f.offer(ctx, p, offer) {
				given, n, takers = given+n, 0, append(takers, p)
			}
		}
		lost += n
		offer, n = offer[:1], 0
	}
	for q := range users {
		offer.Bytes(fieldOfferUser, encodeQuery(&q))
		if n++; n == offerUsers {
			give()
		}
	}
	give()
	usersGiven, usersLost := given, lost
	for _, group := range f.router.Logs.Names() {
		offer.Bytes(fieldOfferGroup, f.offerLog(group))
		if n++; n == offerUsers {
			give()
		}
	}
	give()
	return usersGiven, usersLost
}

func (f *Fleet) offer(ctx context.Context, p *peer, record []byte) (taken bool) {
	if p.Put(record) != nil {
		return false
	}
	limit := time.NewTimer(2 * f.Knobs.Silence.Get())
	defer limit.Stop()
	for {
		select {
		case from := <-f.offers:
			if from == p {
				return true
			}
		case <-limit.C:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// onOffer handles both kinds of records, under the fleet's lock.
func (p *peer) onOffer(record []byte) {
	f := p.f
	if record[0] == kindTaken {
		select {
		case f.offers <- p:
		default:
		}
		return
	}
	var left atomic.Int32
	left.Store(1)
	done := func() {
		if left.Add(-1) == 0 {
			p.put([]byte{kindTaken}, true)
		}
	}
	defer done()
	for r := handover.Read(record[1:]); r.Next(); {
		if r.Num == fieldOfferGroup {
			if left.Add(1); !f.takeLog(r.Raw, done) {
				done()
			}
			continue
		}
		q := decodeQuery(r.Raw)
		if q.Whole = true; q.User == "" || f.router.Hold(&q) != nil {
			continue
		}
		f.applyChanges()
		left.Add(1)
		f.recall(&q, func(q *replay.Request, m *replay.Snapshot) {
			if m != nil {
				f.router.Adopt(q, m)
			}
			done()
		})
	}
}
