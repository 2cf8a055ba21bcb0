package node

import (
	"context"
	"strings"

	"github.com/pushfleet/pushfleet/pushd/cluster/ask"
	"github.com/pushfleet/pushfleet/pushd/control/storage/erase"
	"github.com/pushfleet/pushfleet/pushd/control/storage/maintain"
	"github.com/pushfleet/pushfleet/pushd/engine"
	"github.com/pushfleet/pushfleet/pushd/gateway/tickets"
	"github.com/pushfleet/pushfleet/pushd/observe/assess"
	"github.com/pushfleet/pushfleet/pushd/observe/selfprobe"
)

// askOthers has the server API answer for all nodes.
func (n *Node) askOthers() {
	n.api.Node = n.cfg.NodeName
	a := ask.New(n.cfg.NodeName, n.answer)
	n.asker = a
	if n.cfg.StandsAlone() {
		return
	}
	n.api.Others, n.api.Dropped, a.Expected = a, n.member.Dropped, n.member.Expected
	n.member.Use(func(e *engine.Engine) func(context.Context) {
		end, err := a.Join(e)
		if err != nil {
			n.log.Error("cannot serve requests from other nodes", "err", err)
			return func(context.Context) {}
		}
		return func(context.Context) { end() }
	})
}

// answer responds to a request from another node.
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
	if question == maintain.QuestionSoleReplica {
		return maintain.AnswerSoleReplica(n.member.Engine())
	}
	if strings.HasPrefix(question, selfprobe.Question) {
		return n.checker.Answer(ctx, question)
	}
	if strings.HasPrefix(question, assess.Question) {
		return n.assessor.Answer(question)
	}
	if strings.HasPrefix(question, tickets.Question) {
		return n.tickets.Answer(question)
	}
	if strings.HasPrefix(question, erase.Question) {
		return n.eraser.Answer(question)
	}
	return n.api.Answer(ctx, question)
}
