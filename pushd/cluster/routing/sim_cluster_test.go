package routing

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/link"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/view"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// The simulator runs the real view, routing and links on a simulated network and clock, at the default
// settings. It models the keepers. Its clients are plain receivers, or those of a SimWorkload. A script determines a run completely.

const (
	lease          = 10 * time.Second
	sessionTimeout = 6 * time.Second
	settledAfter   = 10 * time.Second
)

type cluster struct {
	clock    world // only its event queue
	script   script
	rand     *rand.Rand
	machines []*machine
	active   []fault
	listed   map[*machine]keeperapi.Peer // the keepers' list
	messages []*published
	problems []string
	reached  map[string]bool // failure states
	bug      func(*Node)     // corrupts a node after each of its steps
	workload SimWorkload     // nil with plain receivers
	syncedAt time.Duration   // see syncClock

	lastStart time.Duration // see keeperapi.Peers
}

type machine struct {
	index     int
	name      string
	run       *run             // nil while the node is not running
	process   *process         // also nil during an upgrade
	peers     []keeperapi.Peer // the saved list
	dropped   []view.Dropped
	leaseAt   time.Duration
	keepersAt time.Duration // the last contact

	// What the keepers remember.
	admittedAt  time.Duration
	listedEpoch string
	unnoticed   bool
}

// run is a node from its start to its stop. It outlasts live upgrades.
type run struct {
	machine   *machine
	epoch     string
	receivers []*receiver
	ended     bool
}

// process implements Host.
type process struct {
	*Node
	c          *cluster
	run        *run
	clients    SimGateway
	mesh       link.Mesh
	links      []*link.Stepped // by machine
	stepAt     time.Duration
	waking     bool
	opening    bool // it is a successor that the keepers have not listed yet
	leaving    bool
	handedOver bool
	deferred   []func() // during a stall
}

func (c *cluster) now() time.Duration { return c.clock.now }

func (c *cluster) problem(format string, args ...any) {
	c.problems = append(c.problems, fmt.Sprintf(format, args...))
}

func (c *cluster) reach(state string, reached bool) {
	if reached {
		c.reached[state] = true
	}
}

// every calls do at an interval until it returns false.
func (c *cluster) every(interval time.Duration, do func() bool) {
	var repeat func()
	repeat = func() {
		if do() {
			c.clock.after(interval, repeat)
		}
	}
	c.clock.after(1+time.Duration(c.rand.Int64N(int64(interval))), repeat)
}

func (c *cluster) start(m *machine) {
	m.run = &run{machine: m, epoch: fmt.Sprintf("e%09x", c.rand.Uint32())}
	m.keepersAt = 0
	c.startProcess(m, nil)
}

func (c *cluster) startProcess(m *machine, inherited [][]byte) {
	p := &process{c: c, run: m.run, opening: inherited != nil, links: make([]*link.Stepped, len(c.machines))}
	p.Node = New(m.name, m.run.epoch, c.rand.Uint64(), newView(m.name, p), p)
	p.view.Restore(m.peers, m.dropped)
	if inherited != nil {
		p.view.SetSuccessor()
	}
	p.mesh.Heard = p.view.Heard
	m.process = p
	p.clients = receivers{p}
	if c.workload != nil {
		p.clients = c.workload.Start(p)
	}
	for _, record := range inherited {
		if err := p.Import(record); err != nil {
			c.problem("import %q: %v", record, err)
		}
	}
	for _, r := range m.run.receivers {
		p.Subscribe(r.name)
	}
	p.Attend("room", m.name, "", true)
	p.setPeers()
	c.every(TickEvery, func() bool {
		if !c.has("stall", m) {
			p.do(func() {
				p.Tick()
				p.clients.Tick()
			})
		}
		return m.process == p
	})
}

func (c *cluster) crash(m *machine) {
	m.process.clients.Stop()
	m.run.ended = true
	m.run, m.process = nil, nil
}

// do runs f on the process, once it is not stalled.
func (p *process) do(f func()) {
	switch m := p.run.machine; {
	case m.process != p:
	case p.c.has("stall", m):
		p.deferred = append(p.deferred, f)
	default:
		p.c.syncClock()
		f()
		p.flush()
		p.stepLinks()
	}
}

func (p *process) flush() {
	if p.c.bug != nil {
		p.c.bug(p.Node)
	}
	p.Flush()
	if p.run.machine.process == p {
		p.clients.Settle()
	}
	p.c.reach("group waits for old owner", len(p.owner.postponed) > 0)
}

func (p *process) stepLinks() {
	next := p.Now()
	for next <= p.Now() {
		next += time.Hour
		for _, l := range p.links {
			if l == nil || p.run.machine.process != p {
				continue
			}
			due := max(p.Now(), time.Duration(l.Due().UnixNano()))
			if due == p.Now() {
				l.Step()
			}
			next = min(next, due)
		}
	}
	if next < p.stepAt || p.stepAt <= p.Now() {
		p.stepAt = next
		p.c.clock.after(next-p.Now(), func() {
			if p.stepAt == next {
				p.do(func() {})
			}
		})
	}
}

func (p *process) setPeers() {
	var members []Member
	links := map[string]*link.Link{}
	for i, other := range p.c.machines {
		at := slices.IndexFunc(p.run.machine.peers, func(peer keeperapi.Peer) bool { return peer.ID == other.name })
		if at < 0 || p.run.machine.peers[at].Address == "" {
			p.links[i] = nil
			continue
		}
		if p.links[i] == nil {
			p.links[i] = p.dial(other)
		}
		links[other.name] = p.links[i].Link
		members = append(members, Member{Name: other.name, Epoch: p.run.machine.peers[at].Epoch, Link: p.links[i]})
	}
	p.mesh.Set(links)
	p.clients.SetLinks(links)
	p.SetMembers(members)
}

func (p *process) dial(to *machine) *link.Stepped {
	c := p.c
	return link.NewStepped(link.Config{Peer: to.name, Mesh: &p.mesh,
		Silence: func() time.Duration { return silence },
		Bytes:   func() int64 { return 16 << 20 },
		Send: func(frame []byte) error {
			c.transmit(p.run.machine, to, frame)
			return nil
		},
		Take: func(_ uint32, records link.Records) bool {
			if p.handedOver && needsGateway(records) {
				return false
			}
			for record, ok := records.Next(); ok; record, ok = records.Next() {
				c.reach("bounce", record[0] == kindBounce)
				c.reach("markers sent", record[0] == kindMarkers)
				decoded := Decode(record)
				if decoded.kind == kindPublish {
					c.noteOwner(p, decoded.batch)
				}
				if err := p.Receive(to.name, decoded); err != nil {
					c.problem("record %q: %v", record, err)
				}
			}
			p.flush()
			return true
		},
		Lost: func(age time.Duration) {
			c.reach("link down", true)
			p.Down(to.name, age)
			p.flush()
		},
		Up: func() {
			p.Up(to.name)
			p.flush()
		},
	}, c.rand.Uint64(), p.Wall)
}

func needsGateway(records link.Records) bool {
	for record, ok := records.Next(); ok; record, ok = records.Next() {
		if NeedsGateway(record) {
			return true
		}
	}
	return false
}

func (c *cluster) transmit(from, to *machine, frame []byte) {
	delay := time.Duration(1+(from.index*3+to.index*5+int(c.script.seed%7))%7) * time.Millisecond
	if c.has("lossy", from) || c.has("lossy", to) {
		if c.rand.IntN(3) == 0 {
			return
		}
		delay += time.Duration(c.rand.IntN(300)) * time.Millisecond
	}
	p := to.process
	if p == nil || slices.ContainsFunc(c.active, func(f fault) bool { return f.blocks(from.index, to.index) }) {
		return
	}
	frame = slices.Clone(frame)
	c.clock.after(delay, func() {
		p.do(func() {
			if l := p.links[from.index]; l != nil {
				_ = l.Receive(frame)
			}
		})
	})
}

// runKeepers renews and ends leases, and sends the list to the nodes.
func (c *cluster) runKeepers() bool {
	down := slices.ContainsFunc(c.active, func(f fault) bool { return f.kind == "keepers" })
	for _, m := range c.machines {
		switch {
		case down:
		case m.process != nil && !slices.ContainsFunc(c.active, func(f fault) bool { return f.blocksKeepers(m.index) }):
			m.leaseAt, m.keepersAt = c.now(), c.now()
			c.list(m)
			m.process.opening = false
		case c.now()-m.leaseAt > lease:
			c.reach("lease expired", true)
			_, wasListed := c.listed[m]
			m.unnoticed = m.unnoticed || wasListed
			delete(c.listed, m)
		}
	}
	settled := func(m *machine) bool { return m.keepersAt == c.now() && c.now()-m.admittedAt > settledAfter }
	if slices.ContainsFunc(c.machines, settled) || c.now()-c.lastStart <= settledAfter {
		for _, m := range c.machines {
			m.unnoticed = false
		}
	}
	for _, m := range c.machines {
		if m.process != nil && !c.has("stall", m) {
			m.process.do(m.process.updateView)
		}
	}
	return true
}

// list admits a node or renews its entry, by the rules of keeper/nodes/returns.go. The leader never changes.
func (c *cluster) list(m *machine) {
	entry, known := c.listed[m]
	if !known {
		m.admittedAt = c.now()
		if m.listedEpoch != "" && !m.unnoticed {
			entry.Returned = keeperapi.Time(c.now())
		}
	}
	if m.listedEpoch != m.run.epoch {
		m.listedEpoch, c.lastStart = m.run.epoch, c.now()
	}
	c.listed[m] = keeperapi.Peer{ID: m.name, Address: m.process.address(), Epoch: m.run.epoch, Returned: entry.Returned}
}

// address is what a new leader would list, which has not met the previous process.
func (p *process) address() string {
	if p.opening {
		return ""
	}
	return p.self.Name
}

// updateView passes on what the keepers say, and opens and closes links as the view decides.
func (p *process) updateView() {
	m := p.run.machine
	p.view.SetKeepers(p.Now()-m.keepersAt < sessionTimeout)
	if m.keepersAt == p.Now() {
		p.view.SetList(keeperapi.Peers{List: slices.Collect(maps.Values(p.c.listed)), LastStart: keeperapi.Time(p.c.lastStart)})
	}
	p.view.Sweep()
	before := m.peers
	m.peers, m.dropped = p.view.Nodes(), p.view.Dropped()
	if !slices.Equal(before, m.peers) {
		p.setPeers()
	}
	p.c.reach("node dropped", len(m.dropped) > 0)
	p.c.reach("unlisted node kept", slices.ContainsFunc(m.peers, func(peer keeperapi.Peer) bool { return p.view.Unlisted(peer.ID) }))
	p.c.reach("unknown node noticed", p.isolation.lacksMembers())
	p.c.reach("lasting detour", slices.ContainsFunc(p.links, func(l *link.Stepped) bool { return l != nil && l.Detoured() > silence }))
}

// await calls then when a condition holds, or after a limit.
func (p *process) await(limit time.Duration, holds func() bool, then func()) {
	const poll = 10 * time.Millisecond
	p.c.clock.after(poll, func() {
		p.do(func() {
			if limit <= 0 || holds() {
				then()
			} else {
				p.await(limit-poll, holds, then)
			}
		})
	})
}

// retire gives the partitions away and pauses the publishers, as before a stop or an upgrade.
func (p *process) retire(then func()) {
	p.do(func() { p.SetOwning(false) })
	p.await(silence, p.Released, func() {
		p.clients.Drain(func() {
			p.leaving = true
			p.await(2*time.Second, p.Idle, then)
		})
	})
}

func (p *process) closeLinks(successor bool, then func()) {
	busy := func(l *link.Stepped) bool { return l != nil && l.Stats().Up && l.Stats().Bytes > 0 }
	p.await(time.Second, func() bool { return !slices.ContainsFunc(p.links, busy) }, func() {
		for _, l := range p.links {
			if l != nil {
				l.Stop(successor)
			}
		}
		then()
	})
}

func (p *process) Now() time.Duration             { return p.c.now() }
func (p *process) Wall() time.Time                { return time.Unix(0, int64(p.Now())) }
func (p *process) Stamp() uint64                  { return 0 }
func (p *process) Presence(*message.RosterUpdate) {}
func (p *process) Online(string, bool, uint64)    {}

func (p *process) ReadReplay(t Ticket, query []byte) { p.clients.ReadReplay(t, query) }

func (p *process) Limits() Limits {
	return Limits{Silence: silence, Window: 4 << 20, Buffer: 64 << 20, RoomUsers: 100}
}

func (p *process) Wake() {
	if !p.waking {
		p.waking = true
		p.c.clock.after(5*time.Millisecond, func() {
			p.waking = false
			p.do(p.Tick)
		})
	}
}

func (p *process) Deliver(t Ticket, messages []Message) {
	if p.handedOver {
		return
	}
	p.c.reach("repeat dropped", len(t.skipped) > 0)
	p.clients.Deliver(t, messages)
}

func (p *process) Finished(receipt uint32, _ []Message, results []message.Outcome, _ *Counts) {
	p.c.reach("resend", p.entry.resent > 0)
	for i, result := range results {
		m := p.c.messages[int(receipt)+i]
		if m.answered {
			p.c.problem("outcome: %v has a second one", m)
		}
		m.answered, m.answeredAt, m.success = true, p.Now(), result&message.Unreachable == 0
	}
}

func (p *process) Missed(names func(partition.Name) bool) {
	if p.handedOver {
		return
	}
	p.c.reach("gap", true)
	p.c.reach("gap during isolation", p.isolation.episode != nil)
	p.clients.Missed(names)
}

// publish sends messages whose bodies depend on their numbers.
func (p *process) publish(to partition.Name, count int, body func(number int) []byte) {
	c := p.c
	from := Publisher{Receipt: uint32(len(c.messages)), Patient: count > 1, Itemized: len(c.messages)%2 == 0}
	var batch []Message
	for range count {
		batch = append(batch, Message{To: to, Receipt: uint32(len(c.messages)), Body: body(len(c.messages))})
		c.messages = append(c.messages, &published{number: len(c.messages), entry: p, to: to, at: p.Now()})
	}
	if p.Publish(from, batch) != count {
		c.problem("the resend buffer is full")
	}
	for i, m := range c.messages[from.Receipt:] {
		m.entryNumber = batch[i].number
	}
}

func (c *cluster) noteOwner(owner *process, b *Batch) {
	for _, m := range c.messages {
		if m.entry.origin == b.origin && slices.ContainsFunc(b.Messages, func(sent Message) bool { return sent.number == m.entryNumber }) {
			m.owners = append(m.owners, owner.Index())
		}
	}
}
