package node

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/pushfleet/pushfleet/pushd/cluster/ask"
	"github.com/pushfleet/pushfleet/pushd/cluster/engine"
)

// askOthers has the server API answer for all nodes.
func (n *Node) askOthers() {
	n.publish.Node = n.cfg.NodeName
	a := ask.New(n.cfg.NodeName, n.answer)
	n.asker = a
	if n.cfg.StandsAlone() {
		return
	}
	n.publish.Others = a
	n.engine.users = append(n.engine.users, func(e *engine.Engine) func(context.Context) {
		end, err := a.Join(e)
		if err != nil {
			n.log.Error("cannot serve requests from other nodes", "err", err)
			return func(context.Context) {}
		}
		return func(context.Context) { end() }
	})
}

// Other questions are calls of the server API.
const (
	questionCard = "card"  // asks for a dispatch.Card
	noticeCard   = "card=" // is followed by the sender's card
)

func (n *Node) answer(ctx context.Context, question string) []byte {
	if card, ok := strings.CutPrefix(question, noticeCard); ok {
		if n.shared.Dispatch != nil {
			n.updateCards(map[string][]byte{"": []byte(card)}, func(string) bool { return false })
		}
		return []byte("{}")
	}
	if question != questionCard {
		return n.publish.Answer(ctx, question)
	}
	text, _ := json.Marshal(n.card()) // without it the node is one that is silent
	return text
}
