package membership

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/fleet"
	"github.com/pushfleet/pushfleet/pushd/cluster/link"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
)

// Expect makes messages that are published from now on wait until the peers know this process.
func (m *Member) Expect() {
	if m.c.Fleet == nil {
		return
	}
	m.peers.Read()
	others, _ := m.peers.Others()
	m.c.Fleet.SetApart(m.Apart(others))
	m.meet(context.Background(), others.List)
}

// StopExpecting undoes Expect on a node that has no engine, so that publishers do not wait in vain.
func (m *Member) StopExpecting(ctx context.Context) {
	m.joining.Lock()
	defer m.joining.Unlock()
	if m.Engine() == nil {
		_ = m.c.Fleet.SetPeers(ctx, nil) // there is nothing to dial
	}
}

// join links the node to its peers through an engine.
func (m *Member) join(e *engine.Engine) (end func(context.Context)) {
	m.joining.Lock()
	defer m.joining.Unlock()
	var frames link.Receiver
	endNATS, err := e.Subscribe(subjectOf(m.c.Node.NodeName), func(_ *nats.Conn, msg *nats.Msg) {
		if frame := frames.Take(msg.Reply, msg.Data, e.Tag()); frame != nil {
			m.c.Fleet.Receive(msg.Reply, frame)
		}
	})
	if err != nil {
		m.c.Log.Error("cannot accept messages from other nodes", "err", err)
		return func(context.Context) {}
	}
	endDirect := e.Serve(engine.ProtocolLink, m.readFrames)
	endMeeting := startTasks(func(ctx context.Context) {
		for {
			peers, changed := e.Peers()
			m.meet(ctx, peers)
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	})
	return func(ctx context.Context) {
		endMeeting(ctx)
		if leaving, upgraded := m.c.Leaving(); leaving {
			m.c.Fleet.Leave(ctx, upgraded)
		} else if !m.supervisor.reopening {
			_ = m.c.Fleet.SetPeers(ctx, nil) // there is nothing to dial
		}
		endDirect()
		endNATS()
	}
}

// readFrames returns when the connection has ended.
func (m *Member) readFrames(c *engine.Conn) {
	from, ended := subjectOf(c.From), make(chan struct{})
	var read func()
	read = func() {
		for relieved := false; !relieved; {
			frame, err := c.Receive()
			if err != nil {
				close(ended)
				return
			}
			relieved = m.c.Fleet.ReceiveAndTake(from, frame, read)
		}
	}
	read()
	<-ended
}

// A starting node waits for its peers before it accepts clients: for meetKeepers if no keeper responds, and for
// meetMax at most. Nodes that start together are announced one by one, within meetAll.
const (
	meetKeepers = 700 * time.Millisecond
	meetMax     = 5 * time.Second
	meetAll     = 200 * time.Millisecond
)

// MustAwait reports whether clients have to wait until the other nodes know this one, because earlier messages to
// groups would not arrive. A node that starts with an embedded keeper and no known peers is the first of its
// fleet.
func (m *Member) MustAwait() bool {
	if m.c.Fleet == nil || m.c.Successor {
		return false
	}
	others, _ := m.peers.Others()
	return !m.c.Node.Keeper.Embedded() || len(others.List) > 0
}

// Await returns when all peers reach this node, or after a timeout. storeKnown reports whether the node has found
// the store.
func (m *Member) Await(ctx context.Context, storeKnown func() bool) {
	look := time.NewTicker(10 * time.Millisecond)
	defer look.Stop()
	begin := time.Now()
	for since := begin; time.Since(since) < meetAll; {
		connected := m.follower.State().Connected
		if waited := time.Since(begin); waited > meetMax || waited > meetKeepers && !connected {
			m.c.Log.Warn("accepting clients before the links to all other nodes are up", "keepers", connected)
			return
		}
		if !connected || !m.met(storeKnown()) {
			since = time.Now()
		}
		select {
		case <-ctx.Done():
			return
		case <-look.C:
		}
	}
}

func (m *Member) met(storeKnown bool) bool {
	others, _ := m.peers.Others()
	links, _ := m.Members()
	inbox := storeKnown || !slices.ContainsFunc(others.List, func(p keeperapi.Peer) bool { return p.Inbox > 0 })
	return others.Secret != "" && len(links) >= len(others.List) && inbox && m.c.Fleet.Agreed()
}

// meet sets the peers of the fleet. Messages for them wait until the engine is open.
func (m *Member) meet(ctx context.Context, peers []keeperapi.Peer) {
	var all []fleet.Peer
	for _, p := range m.reachable(peers) {
		all = append(all, fleet.Peer{Node: p.ID, Epoch: p.Epoch, Region: p.Region, Name: subjectOf(p.ID), At: p.Address, Dial: func() (fleet.Carrier, error) {
			c := &carrier{engine: &m.supervisor.open, to: p, subject: subjectOf(p.ID), sender: subjectOf(m.c.Node.NodeName)}
			if _, _, err := c.way(); err != nil && err != link.ErrNoTransport {
				return nil, err
			}
			return c, nil
		}})
	}
	if err := m.c.Fleet.SetPeers(ctx, all); err != nil {
		m.c.Log.Error("cannot update the list of peers; some nodes will not get messages from this node", "err", err)
	}
}

// subjectOf is the subject on which a node receives frames. The name is escaped, because it may contain subject
// syntax.
func subjectOf(node string) string {
	return "push.n." + strings.ReplaceAll(url.QueryEscape(node), ".", "%2E")
}

// Links describes the links to the other nodes.
func (m *Member) Links() []pushdapi.Link {
	if m.c.Fleet == nil {
		return nil
	}
	return m.c.Fleet.Links()
}

// reachable returns the peers that have the same kind of engine open.
func (m *Member) reachable(list []keeperapi.Peer) []keeperapi.Peer {
	list = slices.DeleteFunc(slices.Clone(list), func(p keeperapi.Peer) bool { return !m.canReach(p) })
	for i := range list {
		list[i].Linked, list[i].Key = false, "" // a change of these is no reason to reconnect
	}
	return list
}

func (m *Member) canReach(p keeperapi.Peer) bool {
	return p.Address != "" && (p.Address == keeperapi.PeerElsewhere) == (m.c.Node.Fleet.NATS != "")
}
