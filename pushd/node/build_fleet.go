package node

import (
	"context"
	"strings"

	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/cluster/ask"
	"github.com/pushfleet/pushfleet/pushd/cluster/catchup"
	"github.com/pushfleet/pushfleet/pushd/cluster/fleet"
	"github.com/pushfleet/pushfleet/pushd/cluster/nodeinfo"
	"github.com/pushfleet/pushfleet/pushd/control/drain"
	"github.com/pushfleet/pushfleet/pushd/control/erase"
	"github.com/pushfleet/pushfleet/pushd/control/maintain"
	"github.com/pushfleet/pushfleet/pushd/control/membership"
	"github.com/pushfleet/pushfleet/pushd/control/peers"
	"github.com/pushfleet/pushfleet/pushd/gateway/dispatch"
	"github.com/pushfleet/pushfleet/pushd/gateway/tickets"
	"github.com/pushfleet/pushfleet/pushd/observe/assess"
	"github.com/pushfleet/pushfleet/pushd/observe/selfprobe"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
)

// buildMember creates the routing between nodes, unless the node stands alone, and the node's membership.
func (n *Node) buildMember() (err error) {
	if !n.cfg.StandsAlone() {
		k := n.knobs.fleet
		k.DedupWindow, k.DedupIDs = n.knobs.publish.DedupWindow, n.knobs.publish.DedupEntries
		k.ReplayTTL, k.RoomUsers = n.knobs.router.ReplayTTL, n.knobs.router.PresenceMax
		n.fleet = fleet.New(fleet.Config{Node: n.cfg.NodeName, Epoch: n.epoch, Knobs: k, Online: &n.pusher})
	}
	n.member, err = membership.New(membership.Config{Node: &n.cfg, Epoch: n.epoch, Successor: n.heir != nil, Fleet: n.fleet, Leaving: n.life.Leaving, Log: n.log})
	return err
}

// buildRequests lets the node send requests to the other nodes, and answer theirs.
func (n *Node) buildRequests() {
	asker := ask.New(n.cfg.NodeName, n.answer)
	n.peers = peers.Directory{Node: n.cfg.NodeName, Life: n.life, Member: n.member, Asker: asker}
	if n.cfg.StandsAlone() {
		return
	}
	n.buildCatchUp(asker.AskOne)
	n.shareAnswers(asker)
	n.api.Others, n.api.Dropped = asker, n.member.Dropped
	n.api.Stopped, n.api.AwaitRevocations = n.member.Stopped, n.awaitRevocations
	n.api.Locator = n.fleet
	asker.Expected = n.member.Expected
	n.member.Use(func(e *engine.Engine) func(context.Context) {
		end, err := asker.Join(e.Transport)
		if err != nil {
			n.log.Error("cannot serve requests from other nodes", "err", err)
			return func(context.Context) {}
		}
		return func(context.Context) { end() }
	})
}

// answer passes a request from another node to the part that it is for.
func (n *Node) answer(ctx context.Context, question string) []byte {
	if text, ok := n.nodeInfo.Answer(question); ok {
		return text
	}
	if text, ok := n.pusher.api.Answer(ctx, question); ok {
		return text
	}
	if text, ok := n.pusher.counts.Answer(question); ok {
		return text
	}
	switch {
	case question == maintain.QuestionSoleReplica:
		return maintain.AnswerSoleReplica(n.member.Replica())
	case strings.HasPrefix(question, selfprobe.Question):
		return n.checker.Answer(ctx, question)
	case strings.HasPrefix(question, assess.Question):
		return n.assessor.Answer(question)
	case strings.HasPrefix(question, tickets.Question):
		return n.tickets.Answer(question)
	case strings.HasPrefix(question, catchup.Question):
		return n.catchUp.Answer(question)
	case strings.HasPrefix(question, broker.AnswerQuestion):
		return n.publish.AnswerForNode(ctx, question)
	case strings.HasPrefix(question, erase.Question):
		return n.eraser.Answer(question)
	}
	return n.api.Answer(ctx, question)
}

// buildDispatch lets the node direct clients to nodes, if it knows its own address, and move its clients away.
func (n *Node) buildDispatch() {
	self := nodeinfo.Self{Node: n.cfg.NodeName, Region: n.cfg.Keeper.LabelMap()["region"], Advertise: n.cfg.Advertise,
		ConnsMax: n.knobs.session.ConnsMax, Weight: n.knobs.dispatch.Weight, Clients: n.loops.Clients, Ready: n.readiness,
		LoginWait: func() float64 {
			if s := n.figures.Last(); s != nil && s.Logins != nil {
				return s.Logins.ExpectedSeconds
			}
			return 0
		},
		CPU: func() float64 {
			if s := n.figures.Last(); s != nil {
				return s.Process.CPUPercent / 100 / float64(n.loops.Size)
			}
			return 0
		}}
	c := nodeinfo.Config{Others: n.peers.Asker, Self: self.Card, Members: n.member.Members}
	if len(n.cfg.Advertise) > 0 {
		d := &dispatch.Dispatcher{Knobs: n.knobs.dispatch, RetryMS: n.knobs.session.RetryMS}
		if n.fleet != nil {
			d.Owner = n.fleet.Owner
		}
		d.Set(dispatch.Card{}, nil)
		n.shared.Fleet.Dispatch, n.api.Dispatch, c.Dispatcher = d, d, d
	}
	n.nodeInfo = nodeinfo.New(c)
	n.drainer = drain.New(drain.Config{Node: n.cfg.NodeName, Life: n.life, Loops: &n.loops.Loops, Clients: n.loops.Clients, Notice: n.knobs.drain,
		Prepare: n.nodeInfo.Gather, LoginWait: n.nodeInfo.LoginWait, Note: n.journal.Note, Log: n.log})
}
