package node

import (
	"net"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/pusher"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsconn"
	"github.com/pushfleet/pushfleet/pushd/meter/outcome"
)

func (n *Node) healthInput(now time.Time) pushdapi.HealthInput {
	in := pushdapi.HealthInput{
		APIMessages: n.shared.Traffic.Rows(pushdapi.TrafficTokens),
		Failures:    n.shared.Outcomes.Failures(),
		Acks:        n.acks.Load(),
		TokenApps:   map[string]string{},
		AppDrops:    map[string]map[string]uint64{},
	}
	in.APIRefusals, in.APIStrangers = n.shared.Traffic.Refusals()
	in.GroupMessages = n.shared.Router.Activity.Reached()
	in.BroadcastRate = n.shared.Knobs.BroadcastRate.Get()
	if n.bearers != nil {
		in.ExpiringTokens = n.bearers.Expiring(now)
		if len(in.APIRefusals) > 0 && n.shared.Apps.Any() {
			in.TokenApps = n.bearers.Apps()
		}
	}
	for _, a := range n.shared.Apps.All() {
		in.AppDrops[a.Name] = a.DroppedBy()
		in.TokenApps[pusher.TokenName(a.Name)] = a.Name
	}
	return in
}

func (n *Node) countAPIHandshake(peer net.Addr, err error) {
	if err == nil {
		n.shared.Outcomes.Succeeded(pushdapi.RequestAPITLS, "")
		return
	}
	reason, counts := tlsconn.Reason(err)
	if tcp, ok := peer.(*net.TCPAddr); ok && counts {
		n.shared.Outcomes.Refused(pushdapi.RequestAPITLS, "", reason, outcome.Client{Addr: tcp.AddrPort().Addr(), Detail: err.Error()})
	}
}

func (n *Node) countSlowPublish(peer net.Addr, reason string) {
	n.countBackEnd(pushdapi.RequestSlowPublish, reason, peer)
}

func (n *Node) countSilentBackEnds() {
	for _, peer := range n.private.Silent() {
		n.countBackEnd(pushdapi.RequestAPISilent, "timeout", peer)
	}
}

func (n *Node) countBackEnd(kind, reason string, peer net.Addr) {
	var client outcome.Client
	if tcp, ok := peer.(*net.TCPAddr); ok {
		client.Addr = tcp.AddrPort().Addr()
	}
	n.shared.Outcomes.Failed(kind, "", reason, client)
}

// reportAck gets the acknowledgements that the store has confirmed, which it writes in batches.
func (n *Node) reportAck(user string, seq uint64) {
	if strings.HasPrefix(user, push.PathUser) {
		return
	}
	n.acks.Add(1)
	n.events.Acked(user, seq)
}

func (n *Node) countStoreLoss(user, knob string) {
	var app string
	if owner := n.shared.Apps.Of(user); owner != nil {
		app = owner.Name
	}
	n.shared.Outcomes.Failed(pushdapi.RequestStore, app, knob, outcome.Client{User: user})
}
