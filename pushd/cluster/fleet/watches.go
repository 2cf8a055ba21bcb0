package fleet

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// A client that resumes needs a gap if its groups have had a message in its absence. So a node that takes replay
// buffers first takes the stopping node's watches (see package replay), in two offers. With the first, it subscribes
// to the groups. The second has their activity until then.

const (
	watchesMax      = 1 << 17 // that a node offers; the members of further groups get a gap
	watchesPerOffer = 4096
)

// Fields inside fieldOfferWatch, besides fieldGroup.
const (
	fieldWatchSeen  = iota + 16 // the tag of the group's last message; see routing.GroupMessage
	fieldWatchEpoch             // of each watch, followed by its times
	fieldWatchTimes             // in ms: replay.Watch.Age, and then Quiet if there was a message
)

// giveWatches reports whether a node has taken all offers.
func (f *Fleet) giveWatches(p *peer, taken awaitFunc) bool {
	for groups := range slices.Chunk(f.router.Activity.Watched(watchesMax), watchesPerOffer) {
		if p.Put(offerToSubscribe(groups)) != nil || !taken(p) {
			return false
		}
		f.do(func() {
			arrived := f.core.LastGroupMessages(f.namesOf(nil, groups))[1:]
			f.gateway.Add(func() { p.put(f.offerWatches(groups, arrived), true) }) // after these messages
		})
		if !taken(p) {
			return false
		}
	}
	return true
}

func offerToSubscribe(groups []string) handover.Enc {
	offer := handover.Enc{kindOffer}
	for _, group := range groups {
		var e handover.Enc
		e.Text(fieldGroup, group)
		offer.Bytes(fieldOfferSubscribe, e)
	}
	return offer
}

func (f *Fleet) offerWatches(groups []string, arrived []routing.GroupMessage) handover.Enc {
	offer := handover.Enc{kindOffer}
	for i, last := range arrived {
		var e handover.Enc
		e.Text(fieldGroup, groups[i])
		e.Uint(fieldWatchSeen, last.Tag)
		for _, w := range f.router.Activity.Watches(groups[i], f.Epoch) {
			times := []uint64{uint64(w.Age.Milliseconds())}
			if w.Quiet >= 0 {
				times = append(times, uint64(w.Quiet.Milliseconds()))
			}
			e.Text(fieldWatchEpoch, w.Epoch)
			e.List(fieldWatchTimes, times...)
		}
		offer.Bytes(fieldOfferWatch, e)
	}
	return offer
}

// subscribeFor calls done once the messages of some groups reach this node. If an owner does not confirm that, the
// offer stays without a response, and the stopping node chooses another taker. The fleet's lock is held.
func (f *Fleet) subscribeFor(groups []string, done func()) {
	for _, group := range groups {
		f.router.HoldGroup(group)
	}
	f.applyChanges()
	finish := func(confirmed bool) {
		if confirmed {
			done()
		}
	}
	if !f.core.Await(f.namesOf(nil, groups), finish) {
		done()
	}
}

// takeWatches reads one group of offerWatches. The fleet's lock is held.
func (f *Fleet) takeWatches(record []byte) {
	var group, epoch string
	var seen uint64
	var watches []replay.Watch
	for r := handover.Read(record); r.Next(); {
		switch r.Num {
		case fieldGroup:
			group = r.Text()
		case fieldWatchSeen:
			seen = r.Uint
		case fieldWatchEpoch:
			epoch = r.Text()
		case fieldWatchTimes:
			watches = append(watches, watchOf(epoch, r.List(nil)))
		}
	}
	last := f.core.LastGroupMessages(f.namesOf(nil, []string{group}))[1]
	for i, w := range watches {
		if age := f.now() - last.At; last.Differs(seen) && (w.Quiet < 0 || age < w.Quiet) {
			watches[i].Quiet = age // that message may have been on its way to the stopping node
		}
	}
	f.router.Activity.Adopt(group, watches)
}

func watchOf(epoch string, times []uint64) replay.Watch {
	w := replay.Watch{Epoch: epoch, Quiet: -1}
	if len(times) > 0 {
		w.Age = time.Duration(uint32(times[0])) * time.Millisecond
	}
	if len(times) > 1 {
		w.Quiet = time.Duration(uint32(times[1])) * time.Millisecond
	}
	return w
}
