package fleet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/link"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/cluster/transit"
	"github.com/pushfleet/pushfleet/pushd/cluster/view"
	"github.com/pushfleet/pushfleet/pushd/meter/stall"
)

// Peer is another node.
type Peer struct {
	Node   string
	Epoch  string
	Region string
	Name   string // as Receive is told it
	At     string // where it is reached; with another address it is dialled anew
	Dial   func() (Carrier, error)
}

// Carrier takes the frames to one node. Send and Prompt are described at link.Config.
type Carrier interface {
	Send(frame []byte) error
	Prompt() bool
	Close()
}

// peer is the link to another node. It implements routing.Link.
type peer struct {
	*link.Link
	f        *Fleet
	node, at string
	end      func()
	sharing  atomic.Uint64 // counts the calls of share
	member   bool          // under the fleet's lock: the state machine knows this link
}

// SetPeers says which other nodes there are. It closes the links to former peers gracefully, until
// ctx is done. The error names the nodes that cannot be dialled.
func (f *Fleet) SetPeers(ctx context.Context, now []Peer) error { return f.setPeers(ctx, now, false) }

// Leave closes all links. With a successor process, the other nodes keep for it the records that this
// process has not taken. Without one, they are told that this node has no receivers any more.
func (f *Fleet) Leave(ctx context.Context, successor bool) {
	if !successor {
		f.do(func() { f.core.Leave() })
	}
	_ = f.setPeers(ctx, nil, successor) // there is nothing to dial
}

func (f *Fleet) setPeers(ctx context.Context, now []Peer, successor bool) error {
	f.changing.Lock()
	defer f.changing.Unlock()
	if len(now) > 0 {
		f.activate()
		stall.JoinFleet()
	}
	before, after := *f.peers.Load(), make(map[string]*peer, len(now))
	var members []routing.Member
	var errs []error
	epochs := make(map[string]string, len(now))
	links := make(map[string]*link.Link, len(now))
	for _, c := range now {
		p := before[c.Name]
		if p == nil || p.at != c.At {
			var err error
			if p, err = f.dial(c); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", c.Node, err))
				continue
			}
		}
		epochs[c.Node], links[c.Node] = c.Epoch, p.Link
		after[c.Name], members = p, append(members, routing.Member{Name: c.Node, Epoch: c.Epoch, Region: c.Region, Link: p})
	}
	var closing sync.WaitGroup
	for name, p := range before {
		if after[name] != p {
			closing.Go(func() { p.close(ctx, successor) })
		}
	}
	f.transit.SetPeers(epochs)
	closing.Wait() // they are still heard, or they could not acknowledge
	f.do(func() {
		for name, p := range before {
			p.member = after[name] == p
			if !p.member {
				p.addCounters(&f.former)
			}
		}
		for _, p := range after {
			if !p.member {
				p.member = true
				p.Start()
			}
		}
		f.peers.Store(&after)
		f.mesh.Set(links)
		f.core.SetMembers(members)
		f.homes.Store(new(f.core.Homes()))
		f.router.Logs.SetInFleet(len(after) > 0 || f.apart.Load() || successor)
		f.linked.Store(len(after) > 0)
	})
	return errors.Join(errs...)
}

func (f *Fleet) dial(c Peer) (*peer, error) {
	carrier, err := c.Dial()
	if err != nil {
		return nil, err
	}
	p := &peer{f: f, node: c.Node, at: c.At, end: carrier.Close}
	p.Link = link.New(link.Config{Peer: c.Node, Mesh: &f.mesh, Send: carrier.Send, Prompt: carrier.Prompt, Take: p.take, Lost: p.lost, Up: p.up,
		Silence: f.Knobs.Silence.Get, Bytes: f.Knobs.Bytes.Get})
	return p, nil
}

func (p *peer) close(ctx context.Context, successor bool) {
	cut := context.AfterFunc(ctx, p.end)
	if p.Close(ctx, successor); cut() {
		p.end()
	}
}

// Receive takes a frame of another node; false if there is no peer of that name.
func (f *Fleet) Receive(from string, frame []byte) bool {
	p := (*f.peers.Load())[from]
	if p != nil {
		_ = p.Link.Receive(frame) // a malformed frame is as good as lost
	}
	return p != nil
}

// ReceiveAndTake is Receive for the goroutine that reads a node's connection; see link.Link.ReceiveAndTake.
func (f *Fleet) ReceiveAndTake(from string, frame []byte, read func()) (relieved bool) {
	p := (*f.peers.Load())[from]
	return p != nil && p.Link.ReceiveAndTake(frame, read)
}

// Send implements routing.Link. The caller holds the fleet's lock.
func (p *peer) Send(record []byte, urgent bool) error {
	o := p.f.outgoing
	if o == nil || o.count == len(o.links) {
		return p.Link.Send(record, urgent)
	}
	due, err := p.Queue(record, urgent)
	if due {
		o.links[o.count] = p.Link
		o.count++
	}
	return err
}

// put ignores errors, because the link reports any loss through lost.
func (p *peer) put(record []byte, urgent bool) { _ = p.Link.Send(record, urgent) }

// Probe implements routing.Link. Every few seconds, a question for the node's time serves as the probe.
func (p *peer) Probe() {
	if !p.askTime(false) {
		p.Link.Probe()
	}
}

func (p *peer) askTime(newLink bool) bool {
	question := p.f.transit.Question(p.node, newLink)
	return question != nil && p.Link.Send(question, true) == nil
}

func (p *peer) up() {
	p.f.do(func() {
		if p.member {
			p.f.core.Up(p.node)
			p.askTime(true)
			p.share()
		}
	})
}

func (p *peer) lost(age time.Duration) {
	p.f.do(func() {
		if p.member {
			p.f.noteOutage(p.node, age)
			p.f.core.Down(p.node, age)
		}
	})
}

// take handles the records of a frame; false if they are for the successor process.
func (p *peer) take(_ uint32, records link.Records) bool {
	f := p.f
	decoded := make([]routing.Record, 0, 4)
	for rest := records; ; {
		r, ok := rest.Next()
		if !ok {
			break
		}
		decoded = append(decoded, routing.Decode(r))
	}
	if !needsGateway(records) {
		f.lockedAndSend(func() { p.handle(records, decoded) })
		f.gateway.Start()
		return true
	}
	if f.watcher != nil {
		f.watcher.Heard(p.node)
	}
	if !f.gateway.Begin() {
		return false
	}
	defer f.gateway.End()
	f.lockedAndSend(func() { p.handle(records, decoded) })
	f.gateway.Run()
	return true
}

func needsGateway(records link.Records) bool {
	for r, ok := records.Next(); ok; r, ok = records.Next() {
		if len(r) > 0 && (r[0] == kindRetained || r[0] == kindRing || routing.NeedsGateway(r)) {
			return true
		}
	}
	return false
}

func (p *peer) handle(records link.Records, decoded []routing.Record) {
	for _, record := range decoded {
		r, _ := records.Next()
		if len(r) == 0 || !p.member {
			continue
		}
		switch r[0] { // the compiler refuses two kinds with the same byte
		case transit.Kind:
			if answer := p.f.transit.Receive(p.node, r); answer != nil {
				p.put(answer, true)
			}
		case kindOrder:
			p.f.onOrder(r[1:])
		case kindRetained, kindRing:
			p.f.onCopy(r)
		default:
			_ = p.f.core.Receive(p.node, record) // the sender's request fails in the end
		}
	}
}

func (f *Fleet) sortedPeers() []*peer {
	return slices.SortedFunc(maps.Values(*f.peers.Load()), func(a, b *peer) int { return strings.Compare(a.node, b.node) })
}

// reachable needs the fleet's lock.
func (f *Fleet) reachable() []*peer {
	return slices.DeleteFunc(f.sortedPeers(), func(p *peer) bool { return !f.view.Reaches(p.node) })
}

// successors returns the reachable nodes. It begins with the next one by name, so that the nodes of a large fleet
// choose different ones.
func (f *Fleet) successors() []*peer {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := f.reachable()
	next := max(0, slices.IndexFunc(all, func(p *peer) bool { return p.node > f.Node }))
	return slices.Concat(all[next:], all[:next])
}

// Links describes the links to all other nodes, except those that have stopped gracefully.
func (f *Fleet) Links() (all []pushdapi.Link) {
	peers := f.sortedPeers()
	f.View(func(v *view.View) { peers = slices.DeleteFunc(peers, func(p *peer) bool { return v.Left(p.node) }) })
	for _, p := range peers {
		s := p.Stats()
		all = append(all, pushdapi.Link{Node: p.node, Silent: !s.Up || s.Via != "", Via: s.Via, Queued: int64(s.Records), Bytes: s.Bytes, WaitSeconds: s.Wait.Seconds(),
			In: windows(s.Windows.In), Out: windows(s.Windows.Out), Level: windows(s.Windows.Level), Peak: windows(s.Windows.Peak),
			Sent: s.Out, Received: s.In, Again: s.Again, Lost: s.Lost})
	}
	return all
}

// LinkTotals adds up the counters of all links that this process has had.
func (f *Fleet) LinkTotals() pushdapi.Link {
	f.mu.Lock()
	totals, peers := f.former, *f.peers.Load()
	f.mu.Unlock()
	for _, p := range peers {
		p.addCounters(&totals)
	}
	return totals
}

func (p *peer) addCounters(totals *pushdapi.Link) {
	s := p.Stats()
	totals.Sent += s.Out
	totals.Again += s.Again
	totals.Lost += s.Lost
}

func windows(v [3]float32) pushdapi.Windows {
	return pushdapi.Windows{S1: float64(v[0]), S10: float64(v[1]), S100: float64(v[2])}
}
