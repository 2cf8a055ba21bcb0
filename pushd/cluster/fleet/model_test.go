package fleet

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/cluster/transit"
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// TestClientsThatMove has real registers and links, whose delays differ a thousandfold. Three clients of
// one user leave at any frame and come back anywhere, while all nodes publish and one after the other is
// replaced. From its hello on each client gets each message once and in the order of its node. With logs
// that are large enough there is no gap; with small ones none is missing without one.
func TestClientsThatMove(t *testing.T) {
	for seed := range uint64(testsize.Pick(40, 4)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &world{t: t, rand: rand.New(rand.NewPCG(seed, 1)), ring: []int{1000, 8}[seed%2]}
				w.run()
			})
		})
	}
}

type world struct {
	t     *testing.T
	ring  int
	nodes []*modelNode // that live
	all   []*modelNode
	conns uint32

	mu   sync.Mutex
	rand *rand.Rand
}

func (w *world) draw(n int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.rand.IntN(n)
}

func (w *world) run() {
	for range 4 {
		w.start()
	}
	clients := []*modelClient{{w: w}, {w: w}, {w: w}}
	for step := range 1200 {
		c := clients[w.draw(min(len(clients), 1+step/100))]
		switch n := w.draw(10); {
		case step%300 == 299:
			w.replace(clients)
		case n < 3:
			w.nodes[w.draw(len(w.nodes))].publish()
		case c.on == nil && n < 7:
			c.come(w.nodes[w.draw(len(w.nodes))])
		case n == 9:
			c.leave()
		default:
			c.read(w.draw(12))
		}
		time.Sleep(time.Duration(w.draw(20)) * time.Millisecond)
		synctest.Wait()
	}
	for _, c := range clients {
		c.finish()
	}
	w.close()
}

func (w *world) close() {
	for _, n := range w.nodes {
		n.leave()
	}
	for _, n := range w.all {
		n.fleet.Close()
		synctest.Wait()
		if n.Router.Close(); n.msgs.Bytes() != 0 {
			w.t.Errorf("%d bytes of messages are left", n.msgs.Bytes())
		}
		n.msgs.Close()
	}
	time.Sleep(time.Second) // for frames under way
}

// replace stops a node, while the others publish, and starts a new one.
func (w *world) replace(clients []*modelClient) {
	old := w.nodes[w.draw(len(w.nodes))]
	w.nodes = slices.DeleteFunc(w.nodes, func(n *modelNode) bool { return n == old })
	for _, c := range clients {
		if c.on == old {
			c.leave()
		}
	}
	var work sync.WaitGroup
	work.Go(func() {
		old.fleet.Release(w.t.Context())
		if !old.fleet.PassOn(w.t.Context()) {
			w.t.Error("no node has copied the logs")
		}
	})
	for range 10 {
		w.nodes[w.draw(len(w.nodes))].publish()
		time.Sleep(time.Duration(w.draw(100)) * time.Millisecond)
	}
	work.Wait()
	time.Sleep(2 * time.Second) // for those who ask it
	old.leave()
	w.start()
}

type modelNode struct {
	*router.Router
	w     *world
	id    int
	fleet *Fleet
	msgs  *slab.Messages
	sent  int

	unplugged atomic.Bool
}

func (w *world) start() {
	n, knobs, began := &modelNode{w: w, id: len(w.all)}, knob.NewRegistry(), time.Now()
	k, routerKnobs := NewKnobs(knobs), router.NewKnobs(knobs)
	k.ReplayTTL, k.RoomUsers = routerKnobs.ReplayTTL, routerKnobs.PresenceMax
	k.DedupWindow, k.DedupIDs = routerKnobs.ReplayTTL.Duration, k.RoomUsers // no message has an ID
	n.fleet = New(Config{Node: fmt.Sprint(n.id), Epoch: fmt.Sprint(n.id), Knobs: k})
	n.msgs, _ = slab.NewMessages(64<<20, func() int64 { return 64 << 20 })
	n.Router, _ = router.New(router.Config{UsersMax: 1, Messages: n.msgs, Knobs: routerKnobs, Nanos: func() int64 { return int64(time.Since(began)) },
		Clock: func() uint32 { return uint32(time.Since(began).Milliseconds()) },
		Known: n.fleet.Known})
	if _, err := knobs.Set("replay.messages_max", fmt.Sprint(w.ring), "test", ""); err != nil {
		w.t.Fatal(err)
	}
	g := modelGateway{n: n, tasks: make(chan func(), 1000)}
	n.fleet.Attach(n.Router, g, transit.New(n.fleet.Node, n.fleet.Epoch, func() int64 { return int64(n.fleet.now()) }))
	go func() {
		for task := range g.tasks {
			task()
		}
	}()
	w.nodes, w.all = append(w.nodes, n), append(w.all, n)
	for _, from := range w.nodes {
		var peers []Peer
		for _, to := range w.nodes {
			if to != from {
				peers = append(peers, w.way(from, to))
			}
		}
		_ = from.fleet.SetPeers(w.t.Context(), peers)
	}
	time.Sleep(time.Second)
}

func (w *world) way(from, to *modelNode) Peer {
	delay, last := 100*time.Microsecond<<w.draw(11), time.Now()
	send := func(frame []byte) error {
		if from.unplugged.Load() || to.unplugged.Load() {
			return nil
		}
		frame = slices.Clone(frame)
		wait := max(delay, time.Until(last)+1)
		last = time.Now().Add(wait)
		time.AfterFunc(wait, func() { to.fleet.Receive(fmt.Sprint(from.id), frame) })
		return nil
	}
	return Peer{Node: fmt.Sprint(to.id), Epoch: fmt.Sprint(to.id), Name: fmt.Sprint(to.id), Dial: func() (Carrier, error) { return sendFunc(send), nil }}
}

type sendFunc func([]byte) error

func (send sendFunc) Send(frame []byte) error { return send(frame) }
func (sendFunc) Prompt() bool                 { return true }
func (sendFunc) Close()                       {}

func (n *modelNode) leave() { n.fleet.Leave(n.w.t.Context(), false) }

func (n *modelNode) publish() {
	n.sent++
	var body handover.Enc
	body.Text(22, fmt.Sprint("<", n.id, n.sent))
	if n.fleet.Publish(routing.Publisher{}, []routing.Message{{To: n.fleet.userName("u"), Body: body}}) != 1 {
		n.w.t.Error("no room for a message")
	}
}

// modelGateway runs the fleet's tasks on a goroutine, and delivers to the routing table only.
type modelGateway struct {
	Gateway
	n     *modelNode
	tasks chan func()
}

func (modelGateway) Begin() bool       { return true }
func (modelGateway) End()              {}
func (modelGateway) Run()              {}
func (modelGateway) Start()            {}
func (modelGateway) Full() bool        { return false }
func (g modelGateway) Add(task func()) { g.tasks <- task }

func (g modelGateway) AddToLane(_ int, task func()) { g.Add(task) }
func (g modelGateway) Close()                       { close(g.tasks) }

func (modelGateway) Finished(uint32, []routing.Message, []message.Outcome, *routing.Counts) {}

func (g modelGateway) Gap(func(partition.Name) bool) { g.n.w.t.Error("a loss is reported") }

func textOf(body []byte) []byte { return body[bytes.LastIndexByte(body, '<')+1:] }

func (g modelGateway) Deliver(bodies [][]byte, _ routing.Source, done func([]message.Outcome, *routing.Counts, []routing.Counts)) {
	for _, body := range bodies {
		msg, tail, _ := g.n.msgs.New(len(textOf(body)), slab.Meta{})
		copy(tail, textOf(body))
		g.n.Route([]byte("u"), msg, uint64(partition.NameOf(true, textOf(body))), nil)
		g.n.msgs.Release(msg)
	}
	done(make([]message.Outcome, len(bodies)), &routing.Counts{}, nil)
}

// modelClient is a client and its connection.
type modelClient struct {
	w     *world
	epoch string
	pos   uint32
	had   map[int]int // by node, the last message
	may   map[int]int // and the last that may be missing

	on     *modelNode
	h      push.Handle
	link   router.Link
	log    recent.Log
	at     recent.Place  // of the last of the frames
	ready  chan struct{} // nil once it is greeted
	frames []modelFrame
}

type modelFrame struct {
	at   recent.Position
	text string
}

func (c *modelClient) come(n *modelNode) {
	c.w.conns++
	q, ready := &router.Resume{}, make(chan struct{}, 1)
	c.on, c.h, c.ready = n, push.Handle(c.w.conns), ready
	c.link, _ = n.Login("u", c.h, 0, q)
	c.log, c.at = q.Log, q.Place
	var want *recent.Position
	if c.epoch != "" {
		want = new(recent.Position(c.pos))
	}
	q.Log.Show()
	search := func(bool) { q.Log.Search(want, func() { ready <- struct{}{} }) }
	if !n.fleet.Announce([]string{"u"}, nil, func(bool) { go search(true) }) {
		search(true)
	}
}

// restart continues with the messages that the log still has.
func (c *modelClient) restart(text string) {
	place, position, _ := c.log.Start(c.at.At)
	c.at, c.frames = place, append(c.frames, modelFrame{position, text})
}

func (c *modelClient) leave() {
	if c.on != nil {
		c.on.Drop(c.h, c.link)
	}
	c.on, c.frames = nil, nil
}

// read takes up to n frames.
func (c *modelClient) read(n int) {
	if len(c.ready) > 0 {
		c.ready = nil
		place, found := c.log.Find(recent.Position(c.pos))
		switch {
		case c.epoch == "":
			c.at = c.log.End()
			c.restart("")
		case found:
			c.at = place
		default:
			c.at = c.log.End()
			c.restart("gap")
		}
	}
	if c.on == nil || c.ready != nil {
		return
	}
	take := func(msg slab.Ref, _ recent.Index, after recent.Position) bool {
		c.frames = append(c.frames, modelFrame{after, string(c.on.msgs.Tail(msg))})
		c.on.msgs.Release(msg)
		return true
	}
	for c.log.Read(&c.at, take) == cursor.Gap {
		c.restart("gap")
	}
	for ; n > 0 && len(c.frames) > 0; n-- {
		c.take(c.frames[0])
		c.frames = c.frames[1:]
	}
}

func (c *modelClient) take(f modelFrame) {
	if c.had == nil {
		c.had, c.may = map[int]int{}, map[int]int{}
	}
	if f.text == "gap" || c.epoch == "" {
		for _, n := range c.w.all {
			c.may[n.id] = n.sent
		}
	}
	var from, n int
	if _, err := fmt.Sscan(f.text, &from, &n); err == nil {
		if n <= c.had[from] || n > max(c.had[from], c.may[from])+1 {
			c.w.t.Errorf("message %d of node %d comes after %d", n, from, c.had[from])
		}
		c.had[from] = n
	} else if f.text == "gap" && c.w.ring > 100 {
		c.w.t.Errorf("a gap behind %s-%d on node %d", c.epoch, c.pos, c.on.id)
	}
	c.epoch, c.pos = fmt.Sprint(c.on.id), uint32(f.at)
}

func (c *modelClient) finish() {
	if c.on == nil {
		c.come(c.w.nodes[0])
	}
	time.Sleep(5 * time.Second)
	c.read(1 << 20)
	for _, n := range c.w.all {
		if max(c.had[n.id], c.may[n.id]) != n.sent {
			c.w.t.Errorf("of node %d it has %d of %d", n.id, c.had[n.id], n.sent)
		}
	}
}
