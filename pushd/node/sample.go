package node

import (
	"context"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/system/build"
	"github.com/pushfleet/pushfleet/internal/system/daemon"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	backend "github.com/pushfleet/pushfleet/pushd/api/pusher"
	"github.com/pushfleet/pushfleet/pushd/control/backups"
	"github.com/pushfleet/pushfleet/pushd/control/credentials"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
	"github.com/pushfleet/pushfleet/pushd/store/shards"
)

// sample collects the reports of all parts.
func (n *Node) sample(ctx context.Context, s *figures.Sample) {
	addStore := sampleStore(n.inbox)
	s.HealthInput = healthInput(n.shared, n.bearers, s.At)
	s.Isolated = n.member.Isolated()
	n.loops.Gather(ctx, s)
	s.Node, s.Version, s.State = n.cfg.NodeName, build.Version, n.drainer.Phase().String()
	s.Started, s.UptimeSeconds = n.started, time.Since(n.started).Seconds()
	s.Clients, s.ClientsTLS, s.ClientsProxy = n.listeners.Addrs()
	s.KnobRevision, s.KnobsChanged, s.Follow = n.knobs.registry.Revision(), n.knobs.changed.Count(), n.member.Keepers()
	s.Auth = credentials.DescribeAuth(&n.cfg, n.items, n.tokens)
	if at := n.shared.Logins.ProxiedAt.Load(); at != 0 {
		s.Auth.ProxiedSeconds = time.Duration(n.shared.Clock.Now() - at).Seconds()
	}
	s.Problems = n.problems()
	_ = n.readiness() // keeps n.unready current without health checks
	s.Settings, s.FleetSettings, s.ProcessSeconds = n.knobs.settings, n.knobs.fleetSettings, s.Mono.Seconds()
	if n.drainer.All() {
		s.DrainedSeconds = n.drainer.Draining().Seconds
	}
	s.UnknownVariables = n.cfg.UnknownVariables
	s.Backup = backups.Age(&n.cfg)
	s.Certificates = n.tlsFiles.Describe(n.keepers.Renewer)
	s.TLSOwn, s.TLSOwnFailed = n.shared.TLS.OwnRecords()
	s.Process.GCHeld = n.tuner.Held()
	s.Process.LogLinesLost = daemon.LossOf(n.log).Total
	s.Recorder = n.recorder.Summary()
	s.Outcomes = n.shared.Meters.Outcomes.Sample(s.Mono)
	s.Attempts = n.shared.Meters.Outcomes.Attempts(s.Mono)
	s.Checks, s.Neighbor = n.checker.Results(), n.checker.Neighbor()
	s.SilentOwner, s.UnreachableReplicas = n.checker.SilentOwner(), n.checker.UnreachableReplicas()
	s.Impact, s.Fleet = n.assessor.Impact(), pushdapi.FleetOn
	if n.cfg.StandsAlone() {
		s.Fleet = pushdapi.FleetOff
	}
	s.ExhaustedQuota = n.quota.Exhausted()
	n.journal.AddCrashes(&s.Stats)
	s.MemoryLimit, s.GroupsMax = n.memory.Read(), n.knobs.router.GroupsMax.Get()
	s.Links = n.member.Links()
	s.Delay = n.publish.Transit.Delay()
	if n.fleet != nil {
		s.Partitions = n.fleet.Partitions()
		s.LinkTotals = n.fleet.LinkTotals()
	}
	addStore(ctx, s)
	tee := n.shared.Meters.Tap.Status()
	s.Events = n.events.Figures("")
	for _, a := range n.shared.Apps.All() {
		f := a.Figures(reactor.MS(n.shared.Clock.Now()))
		f.Events, f.Webhooks = n.events.Figures(a.Name), n.pusher.hooks.Figures(a.Name)
		f.Service = s.AppService[a.Name]
		s.Apps = append(s.Apps, f)
	}
	s.ClosingSeconds = n.life.ClosingFor().Seconds() // read last, because the parts above may have closed meanwhile
	s.Tap, s.Tees = &tee, n.shared.Meters.Tap.Total()
	s.Work = n.work(s)
	s.Shadow = n.cfg.Shadow
	if s.Shadow { // it answers messages from clients like a node without a back end
		s.ShadowCut = map[string]uint64{pushdapi.CutUplink: s.Totals.UplinkNo}
	}
}

// sampleStore begins to read the metrics of a store, which may be nil. It returns the function that adds them to a sample.
func sampleStore(all *shards.Store) func(context.Context, *figures.Sample) {
	if all == nil {
		return func(context.Context, *figures.Sample) {}
	}
	result := all.StartFigures()
	return func(ctx context.Context, s *figures.Sample) {
		f, age := result(ctx)
		s.Engine, s.Inbox, s.Problems = f.Engine, f.Inbox, append(s.Problems, f.Problems...)
		s.StoreDisk, s.StaleSeconds = all.Disk(), age.Seconds()
	}
}

func healthInput(shared *conn.Shared, bearers *access.Book, now time.Time) pushdapi.HealthInput {
	in := pushdapi.HealthInput{
		APIMessages: shared.Meters.Traffic.Rows(pushdapi.TrafficTokens),
		Failures:    shared.Meters.Outcomes.Failures(),
		TokenApps:   map[string]string{},
		AppDrops:    map[string]map[string]uint64{},
	}
	in.APIRefusals = shared.Meters.Traffic.Refusals()
	in.BroadcastRate = shared.Knobs.BroadcastRate.Get()
	in.ExpiringTokens = bearers.Expiring(now)
	if len(in.APIRefusals) > 0 && shared.Apps.Any() {
		in.TokenApps = bearers.Apps()
	}
	for _, a := range shared.Apps.All() {
		in.AppDrops[a.Name] = a.DroppedBy()
		in.TokenApps[backend.TokenName(a.Name)] = a.Name
	}
	return in
}
