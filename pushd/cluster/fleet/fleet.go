// Package fleet passes messages on to the other nodes: it knows where users and groups
// are, and tells the publisher what became of what it passed on.
//
// Where somebody is, the others are asked once; from then on they tell when he comes.
// Nobody tells when he goes: who gets a message for him says so, and is not sent the
// next one. A client is greeted when all have heard that it came: from then on it
// misses nothing. That somebody is nowhere is not remembered but asked each time.
package fleet

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/keyed"
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/broker/publish"
	"github.com/pushfleet/pushfleet/pushd/broker/receipt"
	"github.com/pushfleet/pushfleet/pushd/cluster/link"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
)

// PeersMax is how many other nodes there can be.
const PeersMax = 64

// Local is this node, as the others use it.
type Local interface {
	// Knows tells whether a user has a connection here or is held for one that comes
	// back, or a group has members, or had some who may come back.
	Knows(publish.Address) bool
	// Relay makes what publishes the messages of one other node here.
	Relay() Relay
	// Count counts connections that a message of this node reached elsewhere, or not.
	Count(receipt uint32, what push.DropReason, n uint32)
	// End ends a message of this node.
	End(receipt uint32, what push.DropReason)
}

// Relay is described at publish.Relay.
type Relay interface {
	Begin() bool
	End()
	Deliver(bodies [][]byte, then func(*receipt.Counts)) []router.Outcome
}

// Peer is another node.
type Peer struct {
	Node string
	Name string // as Receive is told it
	At   string // where it is reached; with another one it is dialled anew
	// Dial returns what sends it a frame, see link.Config, and what ends that.
	Dial func() (send func(frame []byte) error, end func(), err error)
}

// Fleet is the other nodes. Its methods may be called from any goroutine.
type Fleet struct {
	local   Local
	knobs   Knobs
	names   names
	fates   fates
	came    arrivals
	recalls recalls

	all   atomic.Uint64 // bits of the peers there are
	going atomic.Uint64 // of those that are said goodbye to: they are sent nothing new, and still heard
	apart atomic.Bool   // see SetApart
	peers [PeersMax]atomic.Pointer[peer]
	mu    sync.Mutex // held by whoever changes them
	heir  bool       // see Leave
}

// New makes a fleet of nobody else.
func New(local Local, knobs Knobs) *Fleet {
	f := &Fleet{local: local, knobs: knobs}
	f.names.init(int(knobs.Names.Get()))
	f.fates.end = local.End
	f.came.wake = make(chan struct{}, 1)
	f.recalls.init()
	f.recalls.crew = crew[*recall]{size: 4, batch: recallsMost, do: f.recall}
	f.came.crew = crew[func(bool)]{size: 1, batch: waitingMax, do: f.confirm}
	return f
}

// SetApart tells whether there are other nodes though SetPeers may not have told of them
// yet. Until it has, nobody can say that a receiver is nowhere.
func (f *Fleet) SetApart(apart bool) { f.apart.Store(apart) }

// Any is described at publish.Fleet.
func (f *Fleet) Any() bool { return f.all.Load() != 0 || f.apart.Load() }

// SetPeers says who the other nodes are. It says goodbye to those that are none any more,
// until ctx is done. The error names who cannot be reached from here.
func (f *Fleet) SetPeers(ctx context.Context, now []Peer) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	stays := uint64(0)
	var fresh []Peer
	for _, p := range now {
		if old := f.named(p.Name); old != nil && old.At == p.At {
			stays |= old.bit
		} else {
			fresh = append(fresh, p)
		}
	}
	var ended sync.WaitGroup
	f.going.Store(f.all.Load() &^ stays)
	f.all.Store(stays)
	f.each(f.going.Load(), func(p *peer) { ended.Go(func() { p.close(ctx, f.heir) }) })
	ended.Wait()
	f.going.Store(0)
	if len(now) == 0 {
		f.recalls.crew.wait()
		f.came.crew.wait()
	}
	var errs []error
	all := stays
	for _, p := range fresh {
		bit, err := f.add(p, ^all)
		if all |= bit; err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", p.Name, err))
		}
	}
	f.all.Store(all) // at once: with some of them, users of the rest would be called absent
	f.each(all&^stays, func(p *peer) { p.link.Start() })
	return errors.Join(errs...)
}

// Leave is SetPeers of nobody for a node that goes on as another process: the others keep
// for that what this one does not take any more.
func (f *Fleet) Leave(ctx context.Context) {
	f.mu.Lock()
	f.heir = true
	f.mu.Unlock()
	_ = f.SetPeers(ctx, nil) // there is none who could not be reached
}

func (f *Fleet) add(c Peer, free uint64) (bit uint64, err error) {
	if free == 0 {
		return 0, fmt.Errorf("there are more than %d other nodes", PeersMax)
	}
	send, end, err := c.Dial()
	if err != nil {
		return 0, err
	}
	p := newPeer(f, c, free&-free, send, end)
	f.peers[bits.TrailingZeros64(p.bit)].Store(p)
	return p.bit, nil
}

// Receive takes a frame of another node; false if there is none of that name.
func (f *Fleet) Receive(from string, frame []byte) bool {
	p := f.named(from)
	if p == nil {
		return false
	}
	_ = p.link.Receive(frame) // one that is not understood is as good as lost
	return true
}

func (f *Fleet) named(name string) (found *peer) {
	f.each(f.all.Load()|f.going.Load(), func(p *peer) {
		if p.Name == name {
			found = p
		}
	})
	return found
}

// each calls do with the peers of some bits.
func (f *Fleet) each(which uint64, do func(*peer)) {
	for ; which != 0; which &= which - 1 {
		if p := f.peers[bits.TrailingZeros64(which)].Load(); p != nil {
			do(p)
		}
	}
}

// where is the peers whose link is in one of some states.
func (f *Fleet) where(states ...link.State) (bits uint64) {
	f.each(f.all.Load(), func(p *peer) {
		if slices.Contains(states, p.link.State()) {
			bits |= p.bit
		}
	})
	return bits
}

// Names are compared by a hash that is the same on all nodes. Who finds two with the
// same hash gains nothing: a node looks at the whole name before it delivers.
func hashOf(a publish.Address) uint64 {
	k := keyed.Key{0: 1}
	if a.Group {
		k[0] = 2
	}
	return max(1, k.Sum(a.Name))
}

// Run tells the others who comes, until stop is closed.
func (f *Fleet) Run(stop <-chan struct{}) {
	var on sync.WaitGroup
	defer on.Wait()
	on.Go(func() { f.answer(stop) })
	for {
		select {
		case <-stop:
			return
		case <-f.came.wake:
			f.tellCame()
		}
	}
}

// Links tells of the links to all other nodes.
func (f *Fleet) Links() (all []pushdapi.Link) {
	f.each(f.all.Load(), func(p *peer) {
		s := p.link.Stats()
		all = append(all, pushdapi.Link{Node: p.Node, Silent: !s.Up, Queued: int64(s.Records), Bytes: s.Bytes, WaitSeconds: s.Wait.Seconds(),
			In: windows(s.Windows.In), Out: windows(s.Windows.Out), Level: windows(s.Windows.Level), Peak: windows(s.Windows.Peak),
			Sent: s.Out, Received: s.In, Again: s.Again, Lost: s.Lost})
	})
	return all
}

func windows(v [3]float32) pushdapi.Windows {
	return pushdapi.Windows{S1: float64(v[0]), S10: float64(v[1]), S100: float64(v[2])}
}
