package routing

import (
	"container/heap"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/view"
	"github.com/pushfleet/pushfleet/pushd/message"
)

const silence = 3 * time.Second

// world runs real Nodes on virtual time, over links that behave like those of package link.
type world struct {
	t       testing.TB
	rand    *rand.Rand
	now     time.Duration
	events  eventHeap
	order   uint64
	nodes   []*simNode // that the keepers list
	started int
	stuck   []*simLink // links that wait for the other side
	cuts    map[[2]*simNode]bool
	sent    []*sentMessage
	records int // between nodes
	turns   []onlineEvent
	limits  Limits
}

type event struct {
	at    time.Duration
	order uint64
	do    func()
}

type eventHeap []event

func (h eventHeap) Len() int      { return len(h) }
func (h eventHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *eventHeap) Push(e any)   { *h = append(*h, e.(event)) }
func (h eventHeap) Less(i, j int) bool {
	return h[i].at < h[j].at || h[i].at == h[j].at && h[i].order < h[j].order
}

func (h *eventHeap) Pop() any {
	e := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return e
}

func newWorld(t testing.TB, seed uint64, nodes int) *world {
	w := &world{t: t, rand: rand.New(rand.NewPCG(seed, 0)), now: time.Hour, cuts: map[[2]*simNode]bool{},
		limits: Limits{Silence: silence, Window: 1 << 20, Buffer: 4 << 20, DedupWindow: time.Minute, DedupIDs: 1000, RoomUsers: 1000}}
	for range nodes {
		w.add()
	}
	w.announce(0)
	w.after(TickEvery, w.tick)
	w.run(time.Second)
	return w
}

func (w *world) after(d time.Duration, do func()) {
	w.order++
	heap.Push(&w.events, event{w.now + d, w.order, do})
}

func (w *world) run(d time.Duration) {
	end := w.now + d
	for w.events[0].at <= end {
		e := heap.Pop(&w.events).(event)
		w.now = e.at
		e.do()
	}
	w.now = end
}

func (w *world) tick() {
	w.after(TickEvery, w.tick)
	stuck := w.stuck
	w.stuck = nil
	for _, l := range stuck {
		l.listed = false
		l.check()
	}
	for _, n := range w.nodes {
		n.view.SetKeepers(!n.isolated && !n.keeperless)
		n.do(n.Tick)
	}
}

func newView(name string, h Host) *view.View {
	return view.New(view.Config{Self: name, Now: h.Now, Silence: func() time.Duration { return h.Limits().Silence }})
}

func (w *world) add() *simNode {
	w.started++
	n := &simNode{w: w, name: fmt.Sprintf("n%04d", w.started), links: map[*simNode]*simLink{}, latency: time.Millisecond,
		clients: map[partition.Name]*client{}, rooms: map[string]map[string]bool{}}
	n.Node = New(n.name, "epoch-"+n.name, w.rand.Uint64(), newView(n.name, n), n)
	w.nodes = append(w.nodes, n)
	return n
}

// announce has the keepers send their list, which reaches each node within spread.
func (w *world) announce(spread time.Duration) {
	for _, n := range w.nodes {
		w.after(time.Duration(w.rand.Int64N(int64(spread)+1)), func() { n.learn(w.nodes) })
	}
}

func (w *world) remove(n *simNode) {
	w.nodes = slices.DeleteFunc(slices.Clone(w.nodes), func(other *simNode) bool { return other == n })
	w.announce(20 * time.Millisecond)
}

func (w *world) cut(a, b *simNode, cut bool) {
	w.cuts[[2]*simNode{a, b}], w.cuts[[2]*simNode{b, a}] = cut, cut
}

// anyNode returns a node that has heard from the keepers. A real node serves nobody before that.
func (w *world) anyNode() *simNode {
	for {
		if n := w.nodes[w.rand.IntN(len(w.nodes))]; len(n.links) > 0 {
			return n
		}
	}
}

// simNode is a process, and implements Host.
type simNode struct {
	*Node
	w          *world
	name       string
	links      map[*simNode]*simLink
	latency    time.Duration
	dead       bool
	stalled    bool
	isolated   bool
	keeperless bool
	full       bool // the links to it
	waking     bool
	lanes      map[partition.ID]int
	deferred   []func() // while it is stalled

	clients map[partition.Name]*client
	rooms   map[string]map[string]bool // as its clients were told
	frames  []string                   // joins and leaves
	gaps    int
}

// client is a subscription on one node.
type client struct {
	node  *simNode
	name  partition.Name
	since time.Duration // when it was confirmed
	got   []int         // messages
	gapAt time.Duration // the last one
}

type sentMessage struct {
	from      *simNode
	to        partition.Name
	at        time.Duration
	result    message.Outcome
	delivered uint64
	answerAt  time.Duration
}

func (n *simNode) do(f func()) {
	if !n.dead && !n.stalled {
		f()
		n.Flush()
	}
}

// later is do for work that must not be dropped.
func (n *simNode) later(f func()) {
	n.w.after(0, func() {
		if n.stalled {
			n.deferred = append(n.deferred, f)
		}
		n.do(f)
	})
}

func (n *simNode) resume() {
	n.stalled = false
	for _, f := range n.deferred {
		n.do(f)
	}
	n.deferred = nil
}

func (n *simNode) learn(nodes []*simNode) {
	n.later(func() {
		members, links := make([]Member, 0, len(nodes)), make(map[*simNode]*simLink, len(nodes))
		for _, other := range nodes {
			if other == n {
				continue
			}
			l := n.links[other]
			if l == nil {
				l = &simLink{from: n, to: other, waiting: n.w.now}
				n.w.after(n.latency, l.check)
			}
			links[other], members = l, append(members, Member{other.name, other.self.Epoch, other.self.Region, l})
		}
		n.links = links
		n.SetMembers(members)
	})
}

func (n *simNode) Now() time.Duration { return n.w.now }
func (n *simNode) Stamp() uint64      { return uint64(n.w.now) }
func (n *simNode) Wall() time.Time    { return time.Unix(0, int64(n.w.now)) }
func (n *simNode) Limits() Limits     { return n.w.limits }

func (n *simNode) Wake() {
	if !n.waking {
		n.waking = true
		n.w.after(5*time.Millisecond, func() { n.waking = false; n.do(n.Tick) })
	}
}

// checkLane requires a delivery in lane 0 between deliveries of one partition in different lanes.
func (n *simNode) checkLane(lane int, messages []Message) {
	if lane == 0 {
		n.lanes = map[partition.ID]int{}
		return
	}
	for _, m := range messages {
		id := m.To.Partition()
		if before, used := n.lanes[id]; used && before != lane || id == partition.Everyone {
			n.w.t.Errorf("%s: partition %d is in the lanes %d and %d", n.name, id, before, lane)
		}
		n.lanes[id] = lane
	}
}

func (n *simNode) Deliver(t Ticket, messages []Message) {
	n.checkLane(t.Lane, messages)
	results, counts := make([]message.Outcome, len(messages)), &Counts{}
	each := make([]Counts, len(messages))
	for i, m := range messages {
		if c := n.clients[m.To]; c != nil {
			c.got = append(c.got, int(binary.LittleEndian.Uint32(m.Body)))
			results[i] = message.Routed
			counts[push.DropNone]++
			each[i][push.DropNone]++
		}
	}
	if !t.Itemized {
		each = nil
	}
	n.later(func() { n.Delivered(t, results, counts, each) })
}

func (n *simNode) Finished(receipt uint32, _ []Message, results []message.Outcome, counts *Counts) {
	m := n.w.sent[receipt]
	if m.answerAt != 0 {
		n.w.t.Errorf("message %d has a second outcome", receipt)
	}
	m.result, m.delivered, m.answerAt = results[0], counts[push.DropNone], n.w.now
}

func (n *simNode) Missed(names func(partition.Name) bool) {
	for _, c := range n.clients {
		if names(c.name) || names(0) {
			c.gapAt = n.w.now
			n.gaps++
		}
	}
}

func (n *simNode) Presence(u *message.RosterUpdate) {
	if n.rooms[u.Group] == nil || u.Closed {
		n.rooms[u.Group] = map[string]bool{}
	}
	for _, c := range u.Changes {
		if n.rooms[u.Group][c.User] = !c.Left; !u.Silent {
			n.frames = append(n.frames, map[bool]string{false: "+", true: "-"}[c.Left]+c.User+c.Info)
		}
	}
}

func (n *simNode) ReadReplay(t Ticket, _ []byte) {
	n.later(func() { n.ReplayRead(t, []byte(n.name)) })
}

func (n *simNode) connect(name partition.Name) *client {
	if c := n.clients[name]; c != nil {
		return c
	}
	c := &client{node: n, name: name}
	n.do(func() {
		n.clients[name] = c
		confirmed := func(ok bool) {
			if c.since = n.w.now; !ok {
				c.gapAt = n.w.now
			}
		}
		if name != 0 {
			n.Subscribe(name)
			n.Flush()
		}
		if name == 0 || !n.Await([]partition.Name{name}, confirmed) {
			confirmed(true)
		}
	})
	return c
}

// send publishes a message, with its number as the receipt.
func (n *simNode) send(to partition.Name, id uint64) *sentMessage {
	m := &sentMessage{from: n, to: to, at: n.w.now}
	n.do(func() {
		number := uint32(len(n.w.sent))
		n.w.sent = append(n.w.sent, m)
		if n.Publish(Publisher{Receipt: number}, []Message{{To: to, ID: id, Body: binary.LittleEndian.AppendUint32(nil, number)}}) == 0 {
			n.w.sent = n.w.sent[:number]
		}
	})
	return m
}

// simLink is one direction between two nodes.
type simLink struct {
	from, to *simNode
	back     *simLink // that it has met
	queue    [][]byte
	waiting  time.Duration // since when; 0 if it is idle
	latency  time.Duration // if it is higher than that of its nodes
	up, lost bool
	listed   bool // in world.stuck
	flying   bool
}

func (l *simLink) Full() bool              { return l.to.full }
func (l *simLink) Detoured() time.Duration { return 0 }

func (l *simLink) Waiting() time.Duration {
	if l.waiting == 0 {
		return 0
	}
	return l.from.w.now - l.waiting
}

func (l *simLink) Send(record []byte, _ bool) error {
	l.from.w.records++
	l.queue = append(l.queue, slices.Clone(record))
	l.begin()
	return nil
}

func (l *simLink) Probe() {
	if !l.up || !l.works() {
		l.begin()
	}
}

func (l *simLink) begin() {
	if l.waiting == 0 {
		l.waiting = l.from.w.now
	}
	if !l.flying && !l.listed {
		l.flying = true
		l.from.w.after(max(l.from.latency, l.to.latency, l.latency), l.check)
	}
}

func (l *simLink) works() bool {
	a, b := l.from, l.to
	return !a.stalled && !a.isolated && !b.dead && !b.stalled && !b.isolated && b.links[a] != nil && (l.back == nil || l.back == b.links[a]) &&
		(len(a.w.cuts) == 0 || !a.w.cuts[[2]*simNode{a, b}])
}

// check delivers the queue if the link works, and gives the link up after the silence limit.
func (l *simLink) check() {
	a, b, w := l.from, l.to, l.from.w
	if l.flying = false; a.dead || a.links[b] != l {
		return
	}
	renewed := l.back != nil && b.links[a] != nil && l.back != b.links[a]
	if !a.stalled && !l.lost && (l.Waiting() > w.limits.Silence || renewed) {
		l.queue, l.up, l.lost = nil, false, true
		a.do(func() { a.Down(b.name, l.Waiting()) })
	}
	if renewed && l.lost {
		l.back = nil
	}
	if !l.works() {
		if !l.listed {
			l.listed, w.stuck = true, append(w.stuck, l)
		}
		return
	}
	if back := b.links[a]; !back.up || back.back != l { // the other side hears this one
		back.begin()
	}
	queue := l.queue
	l.queue, l.waiting, l.back = nil, 0, b.links[a]
	if !l.up {
		l.up, l.lost = true, false
		a.do(func() { a.Up(b.name) })
	}
	b.do(func() {
		for _, record := range queue {
			if err := b.Receive(a.name, Decode(record)); err != nil {
				w.t.Fatalf("%q: %v", record, err)
			}
		}
	})
}

func user(i int) partition.Name    { return partition.NameOf(false, fmt.Append(nil, i)) }
func channel(i int) partition.Name { return partition.NameOf(true, fmt.Append(nil, i)) }

// ownedBy returns a user whom a node owns.
func ownedBy(n *simNode) partition.Name {
	for i := 0; ; i++ {
		if n.routes.ownerOf(user(i).Partition()) == n.self {
			return user(i)
		}
	}
}

// check holds what the clients got against what was sent. A client must get each message that was
// sent after its subscription was confirmed, or a gap after that, and the messages of one node in order.
func (w *world) check() (deliveries int) {
	w.t.Helper()
	byName := map[partition.Name][]int{}
	for i, m := range w.sent {
		if m.answerAt == 0 && !m.from.dead {
			w.t.Errorf("message %d of %s has no outcome", i, m.from.name)
		}
		byName[m.to] = append(byName[m.to], i)
	}
	for _, n := range w.nodes {
		for _, c := range n.clients {
			got, last := map[int]bool{}, map[*simNode]int{}
			for _, i := range c.got {
				if from := w.sent[i].from; got[i] || i < last[from] {
					w.t.Errorf("%s got message %d after %d", n.name, i, last[from])
				}
				got[i], last[w.sent[i].from] = true, i
			}
			if deliveries += len(got); c.since == 0 {
				w.t.Errorf("a subscription on %s was never confirmed", n.name)
			}
			for _, i := range byName[c.name] {
				// If the entry node has crashed, only its publisher knows of a loss.
				m := w.sent[i]
				told := m.from.dead && (m.answerAt == 0 || m.result&message.Unreachable != 0)
				if !got[i] && m.at > c.since && c.gapAt < m.at && !told {
					w.t.Errorf("%s lacks message %d of %s, sent at %v with result %b, and got no gap", n.name, i, m.from.name, m.at-time.Hour, m.result)
				}
			}
		}
	}
	return deliveries
}
