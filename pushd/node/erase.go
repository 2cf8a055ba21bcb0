package node

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/control/membership"
	"github.com/pushfleet/pushfleet/pushd/control/storage/erase"
	"github.com/pushfleet/pushfleet/pushd/engine"
	"github.com/pushfleet/pushfleet/pushd/observe/conns"
)

// newEraser is called after the node has its asker and its inbox.
func (n *Node) newEraser() *erase.Eraser {
	e := erase.New(erase.Config{Node: n.cfg.NodeName, Dir: filepath.Join(n.cfg.StateDir, "inbox"), External: n.cfg.Fleet.NATS != "", Log: n.log,
		Engine: n.member.Engine, Shard: n.cfg.Fleet.Shard, Shards: n.inbox.Names, Inbox: n.inbox.Await,
		Peers: n.peerNames, Ask: n.asker.AskOne, Forget: n.forgetUser})
	n.member.Use(func(replica *engine.Engine) func(context.Context) {
		ctx, cancel := context.WithCancel(context.Background())
		var running sync.WaitGroup
		running.Go(func() { e.Run(ctx, replica) })
		return func(context.Context) { cancel(); running.Wait() }
	})
	return e
}

// peerNames includes membership.UnknownNodes if the list of nodes does not arrive in time.
func (n *Node) peerNames() (names []string) {
	if slices.Contains(n.asker.Await(context.Background()), membership.UnknownNodes) {
		names = append(names, membership.UnknownNodes)
	}
	if peers := n.member.Peers(); peers != nil {
		others, _ := peers.Others()
		for _, p := range others.List {
			names = append(names, p.ID)
		}
	}
	return names
}

// forgetUser closes a user's connections, and drops the user from the node's memory.
func (n *Node) forgetUser(ctx context.Context, user string) error {
	open := n.shared.Router.Connections(user)
	for _, h := range open {
		if err := n.conns.Kick(ctx, h, push.CloseKicked); err != nil && !errors.Is(err, conns.ErrNotFound) {
			return err
		}
	}
	for _, h := range open { // a connection leaves its last traces when it closes, within close.wait
		for _, err := n.conns.Conn(ctx, h); !errors.Is(err, conns.ErrNotFound); _, err = n.conns.Conn(ctx, h) {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(50 * time.Millisecond):
			}
		}
	}
	n.shared.Router.Erase(user)
	n.shared.History.Erase(ctx, user)
	n.shared.Closed.Erase(user)
	n.shared.Traffic.Erase(user)
	return nil
}
