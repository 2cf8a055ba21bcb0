package routing_test

import (
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/testsupport/testdelivery"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/store"
)

var simFrames = flag.Bool("sim.frames", false, "print the frames that simulated clients receive")

// Clients log in, disconnect, move between nodes and resume, while the nodes have faults.
func TestSimulatedClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { routing.CheckWorkload(t, workloads()) })
}

// The same clients also resume broadcasts and the groups that are assigned to them.
func TestSimulatedClientsWithAllPositions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { routing.CheckWorkload(t, workloadsWithAllPositions()) })
}

func workloadsWithAllPositions() func(*routing.SimCluster) routing.SimWorkload {
	plain := workloads()
	return func(c *routing.SimCluster) routing.SimWorkload {
		w := plain(c).(*workload)
		for _, cl := range w.clients {
			cl.positions = map[string]string{"": "", cl.member + cl.followed: ""}
			cl.stale = map[string]bool{}
		}
		return w
	}
}

func TestSimulatedClientScripts(t *testing.T) {
	files, _ := filepath.Glob("testdata/clients/*.txt")
	if len(files) == 0 {
		t.Fatal("no scripts")
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				workload := workloads
				if strings.HasPrefix(filepath.Base(file), "all-positions-") {
					workload = workloadsWithAllPositions
				}
				if problems := routing.RunWorkload(t, file, workload()); len(problems) > 0 {
					t.Error(strings.Join(problems, "\n"))
				}
			})
		})
	}
}

// workload has the clients, the publishers and the store of one simulation.
type workload struct {
	*routing.SimCluster
	knobs    *knobs
	store    *modelStore
	clients  []*client
	gateways []*gateway // that run
	retired  []*gateway

	names      map[partition.ID]bool // partitions that have a name
	storedFrom time.Duration         // until then, only the heavy user gets stored messages
	stored     map[string]int        // the number of messages, by receiver
	buffer     [16 << 10]byte
}

func workloads() func(*routing.SimCluster) routing.SimWorkload {
	k := newKnobs()
	return func(c *routing.SimCluster) routing.SimWorkload {
		w := &workload{SimCluster: c, knobs: k, store: newStore(), names: map[partition.ID]bool{}, stored: map[string]int{}}
		w.storedFrom = w.Now() + w.upTo(20*time.Second)
		room, news, twice := w.name(true, "room"), w.name(true, "news"), w.name(false, "twice")
		w.clients = []*client{
			{user: twice},
			{user: twice},
			{user: w.name(false, "reader"), subscribed: room},
			{user: w.name(false, "subscriber"), subscribed: room},
			{user: w.name(false, "member"), member: w.name(true, "staff")},
			{user: w.name(false, "follower"), followed: news},
		}
		w.store.follow(w.clients[5].user, news)
		return w
	}
}

// name has another owner with each seed, and a partition of its own.
func (w *workload) name(group bool, word string) string {
	for i := 0; ; i++ {
		name := fmt.Sprintf("%s-%d-%d", word, w.Seed(), i)
		id := partition.NameOf(group, []byte(name)).Partition()
		if !w.names[id] {
			w.names[id] = true
			return name
		}
	}
}

func (w *workload) upTo(limit time.Duration) time.Duration {
	return time.Duration(w.Rand().Int64N(int64(limit)))
}

func (w *workload) trace(format string, args ...any) {
	if *simFrames {
		fmt.Println(w.Now(), fmt.Sprintf(format, args...))
	}
}

func (w *workload) Start(p *routing.SimProcess) routing.SimGateway {
	g := newGateway(w, p)
	w.gateways = append(w.gateways, g)
	return g
}

func (w *workload) forget(g *gateway) {
	w.gateways = slices.DeleteFunc(w.gateways, func(other *gateway) bool { return other == g })
}

// pick returns a node, or nil if that node is not ready.
func (w *workload) pick() *gateway {
	if len(w.gateways) == 0 {
		return nil
	}
	g := w.gateways[w.Rand().IntN(len(w.gateways))]
	if !g.process.Ready() {
		return nil
	}
	return g
}

func (w *workload) Act() {
	cl, g := w.clients[w.Rand().IntN(len(w.clients))], w.pick()
	switch n := w.Rand().IntN(100); {
	case g == nil:
	case cl.current == nil && n < 60:
		w.connect(cl, g)
	case n < 15 && cl.current != nil:
		cl.current.leave(w.upTo(time.Second) * time.Duration(w.Rand().IntN(2)))
		w.After(w.upTo(50*time.Millisecond), func() { w.connect(cl, w.pick()) })
	case n < 20 && cl.current != nil:
		cl.current.leave(0)
	case n < 30 && cl.positions != nil:
		w.publish(g, true, "")
	case n < 50:
		w.send(g, false, cl.user)
	case n < 70:
		w.send(g, true, cl.subscribed)
	case n < 74 && w.Seed()%2 == 0:
		w.send(g, true, cl.member+cl.followed)
	case n < 80:
		w.storeFor(g, false, cl.user)
	case n < 90:
		w.storeFor(g, true, cl.member+cl.followed)
	default:
		for range messagesMax / 2 {
			w.write(false, "heavy", 0)
		}
	}
}

func (w *workload) connect(cl *client, g *gateway) {
	if cl.current == nil && g != nil && !g.draining {
		w.trace("%s connects to node %d with %q %q", cl.user, g.process.Index(), cl.pos, cl.groupPos)
		cl.connect(g)
	}
}

// The fields of a message between nodes; see package broker.
const (
	fieldUser  = 16
	fieldGroup = 17
	fieldData  = 22
	fieldMark  = 23
)

func (w *workload) send(g *gateway, group bool, to string) {
	if to != "" {
		w.publish(g, group, to)
	}
}

// publish sends a broadcast if the name is empty.
func (w *workload) publish(g *gateway, group bool, to string) {
	g.process.Send(partition.NameOf(group, []byte(to)), func(number int) []byte {
		w.trace("message %d to %s through node %d", number, to, g.process.Index())
		var body handover.Enc
		if to != "" {
			body.Text(map[bool]int{false: fieldUser, true: fieldGroup}[group], to)
		}
		body.Text(fieldData, fmt.Sprint(number))
		body.Uint(fieldMark, 1<<32+uint64(number))
		return body
	})
}

// storeFor stays within the store's limit, so no client may lose a stored message.
func (w *workload) storeFor(g *gateway, group bool, to string) {
	if to != "" && w.Now() > w.storedFrom && w.stored[to] < messagesMax && w.allGreeted() {
		w.stored[to]++
		w.write(group, to, g.process.RecordStored(partition.NameOf(group, []byte(to))))
	}
}

// allGreeted reports whether all clients have a position, and so must get all further stored messages.
func (w *workload) allGreeted() bool {
	return !slices.ContainsFunc(w.clients, func(cl *client) bool { return cl.pos == "" })
}

func (w *workload) write(group bool, to string, number int) {
	w.store.Write(&store.Write{Group: group, To: []byte(to), Data: fmt.Appendf(nil, `"data":%d}`, number)})
	w.Reach("oldest stored message deleted", w.store.oldest() > w.store.Began()+1)
	for _, g := range w.gateways {
		g.after(w.upTo(30*time.Millisecond), g.inbox.catchUp)
	}
}

func (w *workload) Finish() bool {
	for _, cl := range w.clients {
		w.connect(cl, w.pick())
	}
	return !slices.ContainsFunc(w.clients, func(cl *client) bool { return cl.current == nil || !cl.current.greeted })
}

func (w *workload) Close(h *testdelivery.History) {
	h.Offline = w.knobs.conn.Timeout[push.ProtoStream].Get()
	for _, cl := range w.clients {
		if cl.current == nil || !cl.current.greeted {
			w.Problem("no login: %s", cl.user)
		}
		h.Clients = append(h.Clients, cl.record())
	}
	for len(w.gateways) > 0 {
		w.gateways[0].Stop()
	}
	for _, g := range w.retired {
		if err := g.free(); err != nil {
			w.Problem("%v", err)
		}
	}
}
