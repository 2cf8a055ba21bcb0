package node

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/build"
	"github.com/pushfleet/pushfleet/internal/daemon"
	"github.com/pushfleet/pushfleet/internal/health"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/redact"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
	"github.com/pushfleet/pushfleet/pushd/observe/conns"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
)

// tell fills in what the node knows of itself.
func (n *Node) tell(ctx context.Context, s *figures.Sample) {
	addStore := n.sampleStore()
	s.HealthInput = n.healthInput(s.At)
	n.workers.Gather(ctx, s)
	s.Node, s.Version, s.State = n.cfg.NodeName, build.Version, n.word()
	s.Started, s.UptimeSeconds, s.Clients = n.started, time.Since(n.started).Seconds(), n.ClientAddrs()
	s.ClientsTLS = n.clientAddrs(func(l *reactor.Listener) bool { return l.TLS })
	s.ClientsProxy = n.clientAddrs(func(l *reactor.Listener) bool { return l.Proxy })
	s.KnobRevision, s.KnobsChanged, s.Follow = n.knobs.registry.Revision(), n.changed.Count(), n.member.Keepers()
	s.Auth, s.Problems = n.auth(), n.problems()
	s.Settings, s.ProcessSeconds = n.settings, s.Mono.Seconds()
	if n.drainer.All() {
		s.DrainedSeconds = n.drainer.Draining().Seconds
	}
	s.Backup = n.backupAge()
	s.Certificates = n.describeTLSFiles()
	s.TLSOwn, s.TLSOwnFailed = n.shared.TLS.OwnRecords()
	s.Process.GCHeld = n.tuner.Held()
	s.Process.LogLinesLost = daemon.LossOf(n.log).Total
	s.Recorder = n.recorder.Summary()
	s.Outcomes = n.shared.Outcomes.Sample(s.Mono)
	s.Checks, s.Neighbor = n.checker.Results(), n.checker.Neighbor()
	s.SilentOwner, s.UnreachableReplicas = n.checker.SilentOwner(), n.checker.UnreachableReplicas()
	s.Impact, s.Fleet = n.assessor.Impact(), pushdapi.FleetOn
	if n.cfg.StandsAlone() {
		s.Fleet = pushdapi.FleetOff
	}
	s.ExhaustedQuota = n.quota.Exhausted()
	s.Crashes, s.OOMKills = countCrashes(n.timeline.History(health.CrashWindow).Events)
	s.MemoryLimit = n.memory.Read()
	s.Links = n.member.Links()
	s.Delay = n.publish.Transit.Delay()
	if n.fleet != nil {
		s.Partitions = n.fleet.Partitions()
	}
	addStore(ctx, s)
	tee := n.tap.Status()
	tee.MirrorsFollows = true
	s.Events = n.events.Figures("")
	for _, a := range n.shared.Apps.All() {
		f := a.Figures(reactor.MS(n.shared.Clock.Now()))
		f.Events, f.Webhooks = n.events.Figures(a.Name), n.pusher.hooks.Figures(a.Name)
		s.Apps = append(s.Apps, f)
	}
	if since := n.closing.Load(); since != nil { // read last, because the parts above may have closed meanwhile
		s.ClosingSeconds = time.Since(*since).Seconds()
	}
	s.Tap, s.Tees = &tee, n.tap.Total()
	if s.Shadow = n.cfg.Shadow; s.Shadow {
		// What clients send to the back end ends at the node, answered as by one
		// without a back end.
		s.ShadowCut = map[string]uint64{pushdapi.CutUplink: s.Totals.UplinkNo}
	}
}

func (n *Node) auth() pushdapi.Auth {
	a := pushdapi.Auth{Mode: n.cfg.Auth}
	if at := n.shared.ProxiedAt.Load(); at != 0 {
		a.ProxiedSeconds = time.Duration(n.shared.Clock.Now() - at).Seconds()
	}
	if n.tokens == nil {
		return a
	}
	a.Audience, a.Issuer = n.cfg.JWT.Audience, n.cfg.JWT.Issuer
	if a.Audience == "" && len(n.cfg.JWT.Audiences) > 0 {
		a.Audience = n.cfg.JWT.Audiences[0]
	}
	if f := n.cfg.JWT.HS256SecretFile; f != "" && !n.config.TokenSecret.FromKeepers() {
		if a.SecretFile = f; !filepath.IsAbs(f) {
			a.SecretFile, _ = filepath.Abs(f)
		}
	}
	a.Keys, a.Failing = n.tokens.State()
	for _, err := range slices.Concat(n.config.TokenSecret.Failing(), n.config.TokenKeys.Failing()) {
		a.Failing = append(a.Failing, err.Error())
	}
	for i, text := range a.Failing {
		a.Failing[i] = redact.Text(text)
	}
	return a
}

// source is what the admin API asks.
type source struct {
	*conns.Conns
	*Node
}

// Top implements admin.Source.
func (s source) Top(ctx context.Context, q stats.Query) (pushdapi.Top, error) {
	top, err := s.Conns.Top(ctx, q)
	top.Links = s.member.Links()
	return top, err
}

// Sample implements admin.Source.
func (n *Node) Sample(ctx context.Context) (*figures.Sample, error) {
	return n.figures.Now(ctx, true), nil
}

// StatusLine is what systemctl status shows of the node.
func (n *Node) StatusLine() string {
	return n.figures.Second(context.Background()).Line()
}

// sampleStore begins to read the metrics of the store, and returns the function that adds them to a sample.
func (n *Node) sampleStore() func(context.Context, *figures.Sample) {
	if n.inbox == nil {
		return func(context.Context, *figures.Sample) {}
	}
	result := n.inbox.StartFigures()
	return func(ctx context.Context, s *figures.Sample) {
		f, age := result(ctx)
		s.Engine, s.Inbox, s.Problems = f.Engine, f.Inbox, append(s.Problems, f.Problems...)
		s.StoreDisk, s.StaleSeconds = n.inbox.Disk(), age.Seconds()
	}
}
