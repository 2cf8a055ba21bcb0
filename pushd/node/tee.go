package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/api/admin"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/tap"
	"github.com/pushfleet/pushfleet/pushd/meter/overload"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
)

// mirror is the node's tap as its API serves it.
type mirror struct{ *tap.Tap }

func (n *Node) newTap(clock *reactor.Clock) *tap.Tap {
	v := version(n.cfg.NodeName)
	build := v.Version
	if v.Commit != "" {
		build += " " + v.Commit
	}
	lastWork := func() teewire.Work {
		if s := n.figures.Last(); s != nil {
			return s.Work
		}
		return teewire.Work{}
	}
	return tap.New(tap.Config{Knobs: n.knobs.tap, Clock: clock.Now, Wall: clock.Wall, Loops: n.loops.Size,
		Node: v.Node, Build: build, Log: n.log, Work: lastWork, ListKnobs: func() string { return knobLines(n.knobs.registry) }})
}

// knobLines returns teewire.Head.Knobs. It omits free text, which may name addresses or groups.
func knobLines(registry *knob.Registry) string {
	const bytesMax = 48 << 10 // a recording's header has 64 KiB
	var lines strings.Builder
	for _, k := range registry.List() {
		if lines.Len() < bytesMax && slices.Contains([]string{"int", "bytes", "duration", "float", "bool", "enum"}, k.Type) {
			fmt.Fprintf(&lines, "%s\t%s\t%s\t%s\n", k.Name, k.Value, k.Default, k.Acts)
		}
	}
	return lines.String()
}

// work summarizes a sample. It is zero if the sample lacks a loop.
func (n *Node) work(s *figures.Sample) teewire.Work {
	if len(s.SilentLoop) > 0 {
		return teewire.Work{}
	}
	w := teewire.Work{Seconds: s.ProcessSeconds, CPUSeconds: overload.ProcessTime().Seconds() - s.Tees.CPUSeconds,
		Connections: s.Connections.Total, Accepted: s.Totals.Accepted, Requests: n.publish.Requests(), Delivered: s.Totals.Delivered,
		LinkMessages: s.LinkTotals.Sent + s.LinkTotals.Received}
	for _, o := range s.Outcomes {
		if o.Request == pushdapi.RequestConnect {
			w.Logins += o.Total
		}
	}
	w.Machine, w.ReferenceSeconds = n.machine.Describe()
	cmp.Or(n.tokens, n.shared.Logins.MirroredTokens).AddWork(&w)
	if s.TLS != nil {
		for _, count := range s.TLS.ByVersion {
			w.Handshakes += count
		}
		w.Resumed = s.TLS.Resumed
		w.CertificateKey = n.shared.TLS.KeyKind()
	}
	if s.Inbox != nil {
		w.Stored = s.Inbox.Stored
		w.Replicas = max(len(s.Inbox.Stores), 1)
	}
	feeds := []*pushdapi.Events{s.Events}
	for _, a := range s.Apps {
		feeds = append(feeds, a.Events, a.Webhooks)
	}
	for _, feed := range feeds {
		if feed != nil {
			w.WebhookEvents += feed.Sent
		}
	}
	return w
}

// Mirror implements admin.Tap.
func (m mirror) Mirror(ctx context.Context, t admin.Tee, w admin.Sink) error {
	return m.Run(ctx, tap.Options{Sample: t.Sample, Redact: t.Redact, ID: t.ID, To: t.To}, w)
}

// Stop implements admin.Tap.
func (m mirror) Stop(id, who string) error { return m.StopFor(id, who) }

// Patience implements admin.Tap.
func (m mirror) Patience() time.Duration { return m.Knobs.Stall.Get() }
