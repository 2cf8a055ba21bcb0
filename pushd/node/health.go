package node

import (
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/pushfleet/pushfleet/internal/health"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/pusher"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsconn"
	"github.com/pushfleet/pushfleet/pushd/meter/outcome"
	"github.com/pushfleet/pushfleet/pushd/observe/recorder"
)

// newMonitor returns a monitor that knows the traffic from before a restart or upgrade.
func (n *Node) newMonitor() *health.Monitor {
	now := time.Now()
	past, err := recorder.Traffic(os.DirFS(filepath.Join(n.cfg.StateDir, "recorder")), now.Add(-health.TrendLength), now)
	if err != nil {
		n.log.Debug("cannot read the recorded traffic", "err", err)
	}
	m := new(health.Monitor)
	m.Restore(past, now)
	return m
}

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

// reportAck gets the acknowledgements that the store has confirmed, which it writes in batches.
func (n *Node) reportAck(user string, seq uint64) {
	n.acks.Add(1)
	n.events.Acked(user, seq)
}

func (n *Node) countStoreLoss(user, knob string) {
	n.shared.Outcomes.Failed(pushdapi.RequestStore, "", knob, outcome.Client{User: user})
}
