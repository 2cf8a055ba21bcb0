package node

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/engine"
	"github.com/pushfleet/pushfleet/pushd/cluster/fleet"
	"github.com/pushfleet/pushfleet/pushd/cluster/link"
)

// buildFleet makes what passes messages on. A node that stands alone has none.
func (n *Node) buildFleet() {
	if n.cfg.StandsAlone() {
		return
	}
	k := n.knobs.fleet
	k.DedupWindow, k.DedupIDs = n.knobs.publish.DedupWindow, n.knobs.publish.DedupEntries
	k.ReplayTTL, k.RoomUsers = n.knobs.router.ReplayTTL, n.knobs.router.PresenceMax
	c := fleet.Config{Node: n.cfg.NodeName, Epoch: n.epoch, Knobs: k}
	if n.cfg.Events.Fleet {
		c.Online = onlineUsers{n}
	}
	n.fleet = fleet.New(c)
	n.engine.users = append(n.engine.users, n.join)
	n.engine.peers.Answers = func(node string) bool {
		return slices.ContainsFunc(n.links(), func(l pushdapi.Link) bool { return l.Node == node && !l.Silent })
	}
}

// attachFleet connects the fleet to the routing table and the publishers. A successor process learns
// of its peers in expectFleet, once it has its connections.
func (n *Node) attachFleet() {
	if n.fleet == nil {
		return
	}
	n.fleet.Attach(n.shared.Router, n.publish.NewRelay(), n.publish.Transit)
	if others, _ := n.engine.peers.Others(); n.heir == nil {
		n.fleet.SetApart(len(others.List) > 0)
	}
}

// expectFleet has what is published from now on wait until the others know this process.
func (n *Node) expectFleet() {
	if n.fleet == nil {
		return
	}
	n.engine.peers.Read()
	others, _ := n.engine.peers.Others()
	n.fleet.SetApart(len(others.List) > 0)
	n.meet(context.Background(), others.List)
}

// stopExpecting undoes expectFleet on a node that has no engine, so that publishers do not wait in vain.
func (n *Node) stopExpecting(ctx context.Context) {
	n.joining.Lock()
	defer n.joining.Unlock()
	if n.Engine() == nil {
		_ = n.fleet.SetPeers(ctx, nil) // there is nothing to dial
	}
}

// join talks to the other nodes through an engine.
func (n *Node) join(e *engine.Engine) (end func(context.Context)) {
	n.joining.Lock()
	defer n.joining.Unlock()
	c, err := e.Local()
	if err == nil {
		var frames link.Receiver
		_, err = c.Subscribe(subjectOf(n.cfg.NodeName), func(m *nats.Msg) {
			if frame := frames.Take(m.Reply, m.Data, e.Tag()); frame != nil {
				n.fleet.Receive(m.Reply, frame)
			}
		})
	}
	if err != nil {
		n.log.Error("other nodes do not reach this one", "err", err)
		return func(context.Context) {}
	}
	ctx, leave := context.WithCancel(context.Background())
	var on sync.WaitGroup
	on.Go(func() { // ended by leave
		for {
			peers, changed := e.Peers()
			n.meet(ctx, peers)
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	})
	return func(ctx context.Context) {
		leave()
		on.Wait()
		if state := n.state.Load(); state == stateLeft || state == stateDraining {
			n.fleet.Leave(ctx, state == stateLeft)
		} else {
			_ = n.fleet.SetPeers(ctx, nil) // there is nothing to dial
		}
		c.Close()
	}
}

// How long a node that starts waits for the others before it takes clients: if no keeper
// tells of them, and at most. Those that start at the same time are told of one after the
// other, within meetAll.
const (
	meetKeepers = 700 * time.Millisecond
	meetMax     = 5 * time.Second
	meetAll     = 200 * time.Millisecond
)

// hasOthers tells whether clients have to wait until other nodes know this one: what those
// send to groups before does not arrive. Who begins with a keeper inside is the first.
func (n *Node) hasOthers() bool {
	if n.fleet == nil || n.heir != nil {
		return false
	}
	others, _ := n.engine.peers.Others()
	return !n.cfg.Keeper.Embedded() || len(others.List) > 0
}

// awaitFleet returns when all others reach this node, or it has waited long enough.
func (n *Node) awaitFleet(ctx context.Context) {
	look := time.NewTicker(10 * time.Millisecond)
	defer look.Stop()
	begin := time.Now()
	for since := begin; time.Since(since) < meetAll; {
		connected := n.keeper.follower.State().Connected
		if waited := time.Since(begin); waited > meetMax || waited > meetKeepers && !connected {
			n.log.Warn("clients are taken before all other nodes are met", "keepers", connected)
			return
		}
		if !connected || !n.met() {
			since = time.Now()
		}
		select {
		case <-ctx.Done():
			return
		case <-look.C:
		}
	}
}

// letIn has the loops listen.
func (n *Node) letIn() {
	for _, w := range n.workers.All {
		var err error
		if lost := w.Do(context.Background(), func() { err = w.Loop.Listen(nil, 0) }); lost != nil || err != nil {
			n.log.Error("a loop does not listen", "err", errors.Join(lost, err))
		}
	}
	n.release()
	n.release = nil
}

func (n *Node) met() bool {
	others, _ := n.engine.peers.Others()
	links := slices.DeleteFunc(n.fleet.Links(), func(l pushdapi.Link) bool { return l.Silent })
	inbox := n.inbox.Keeps() || !slices.ContainsFunc(others.List, func(p keeperapi.Peer) bool { return p.Inbox > 0 })
	return others.Secret != "" && len(links) >= len(others.List) && inbox && n.fleet.Agreed()
}

// meet links the node with those that there are now. What is for them waits until the
// engine is open.
func (n *Node) meet(ctx context.Context, peers []keeperapi.Peer) {
	var all []fleet.Peer
	for _, p := range n.reachable(peers) {
		to, from := subjectOf(p.ID), subjectOf(n.cfg.NodeName)
		all = append(all, fleet.Peer{Node: p.ID, Epoch: p.Epoch, Name: to, At: p.Address, Dial: func() (func([]byte) error, func(), error) {
			w := &way{engine: &n.engine.open, to: p}
			if _, err := w.conn(); err != nil && err != errNoEngine {
				return nil, nil, err
			}
			var c *nats.Conn
			frames := link.Sender{Send: func(message []byte) error { return c.PublishRequest(to, from, message) }}
			return func(frame []byte) (err error) {
				if c, err = w.conn(); err != nil {
					return err
				}
				return frames.Put(frame, w.from.Tag(), int(c.MaxPayload()))
			}, w.end, nil
		}})
	}
	if err := n.fleet.SetPeers(ctx, all); err != nil {
		n.log.Error("some nodes get no messages of this one", "err", err)
	}
}

// way is the connection to another node, made when it is used first.
type way struct {
	engine *atomic.Pointer[engine.Engine]
	to     keeperapi.Peer

	mu    sync.Mutex
	c     *nats.Conn
	from  *engine.Engine // of c; set once, with c
	ended bool
}

func (w *way) conn() (*nats.Conn, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.c != nil {
		return w.c, nil
	}
	e := w.engine.Load()
	if e == nil || w.ended {
		return nil, errNoEngine
	}
	var err error
	w.from = e
	w.c, err = e.Dial(w.to)
	return w.c, err
}

var errNoEngine = errors.New("the engine is not open")

func (w *way) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ended = true
	if w.c != nil {
		w.c.Close()
	}
}

// subjectOf is where a node gets frames. Names may have what means something in a subject.
func subjectOf(node string) string {
	return "push.n." + strings.ReplaceAll(url.QueryEscape(node), ".", "%2E")
}

// links are those to the other nodes of the fleet.
func (n *Node) links() []pushdapi.Link {
	if n.fleet == nil {
		return nil
	}
	return n.fleet.Links()
}

// unreachable is described at conns.Conns.
func (n *Node) unreachable(user string) (nodes []string, owner string) {
	for _, l := range n.links() {
		if l.Silent {
			nodes = append(nodes, l.Node)
		}
	}
	if n.fleet != nil && user != "" {
		owner = n.fleet.Owner(user)
	}
	return nodes, owner
}

// releasePartitions gives the node's partitions to the other nodes, so that they are not affected
// by its stop or upgrade. It returns a function that takes them back.
func (n *Node) releasePartitions(ctx context.Context) (reclaim func()) {
	if n.fleet == nil {
		return func() {}
	}
	n.fleet.Release(ctx)
	return n.fleet.Reclaim
}

// handOn gives the replay buffers of absent users to the other nodes.
func (n *Node) handOn(ctx context.Context) {
	if n.fleet != nil {
		given, left := n.fleet.HandOn(ctx, n.shared.Router.Gone)
		n.log.Info("other nodes have taken over the replay buffers", "users", given, "lost", left)
	}
	n.shared.Router.End()
}

// endPublishing refuses further messages, and waits for the outcomes of the accepted ones. Once the
// links are closed, a message could reach neither its receivers nor tell them of a gap.
func (n *Node) endPublishing(ctx context.Context) {
	if n.fleet == nil || !n.fleet.Any() {
		return
	}
	n.publish.Drain()
	ctx, cancel := context.WithTimeout(ctx, n.knobs.fleet.Silence.Get())
	defer cancel()
	if n.publish.Hold(ctx) == nil {
		n.publish.Release()
	}
}
