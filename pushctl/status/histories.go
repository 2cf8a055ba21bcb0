package status

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// sharedSource names the events of the keepers' replicated state.
const sharedSource = "keepers"

// histories collects the responses of a fleet.
type histories struct {
	now func() time.Time

	mu      sync.Mutex
	sources []timeline.Source
	missing map[string][]string // names by reason
	known   map[string]bool     // names that have a history, or a reason for the lack of one
	other   []string            // further gaps, as sentences
}

// readHistories asks the nodes and keepers that responded to the survey for their events since a time.
func readHistories(ctx context.Context, o *app.Options, survey *app.Survey, v *health.View, since time.Time) *histories {
	h := &histories{now: o.Now, missing: map[string][]string{}, known: map[string]bool{}}
	maxAge := o.Now().Sub(since) + o.Timeout // the requests take time too
	nodes, keepers := survey.Responders()
	var all sync.WaitGroup
	for _, n := range nodes {
		all.Go(func() { h.read(ctx, n.Name, maxAge, n.Client.Timeline, app.Cause) })
	}
	for id, k := range keepers {
		all.Go(func() { h.read(ctx, id, maxAge, k.Timeline, app.KeeperCause) })
	}
	all.Wait()
	slices.SortFunc(h.sources, func(a, b timeline.Source) int { return cmp.Compare(a.Name, b.Name) })
	if status := v.BestKeeper(); status != nil {
		h.readShared(ctx, keepers[status.ID], v, status, since)
	}
	h.addAbsent(v)
	return h
}

func (h *histories) read(ctx context.Context, name string, maxAge time.Duration,
	ask func(context.Context, time.Duration) (timeline.History, error), cause func(error) string,
) {
	s := timeline.Source{Name: name, Sent: h.now()}
	var err error
	s.History, err = ask(ctx, maxAge)
	s.Received = h.now()
	h.mu.Lock()
	defer h.mu.Unlock()
	if err != nil {
		h.miss(name, cause(err))
		return
	}
	h.sources = append(h.sources, s)
	h.known[name] = true
}

func (h *histories) miss(name, why string) {
	h.missing[why], h.known[name] = append(h.missing[why], name), true
}

// readShared reads the replicated state from one keeper. Its times are taken to be by that keeper's clock.
func (h *histories) readShared(ctx context.Context, k *app.Fleet, v *health.View, status *keeperapi.Status, since time.Time) {
	read := keeperapi.Read{Stale: status.LeaderID == "" || status.LeaderID == status.ID}
	audit, auditErr := k.Audit(ctx, 0, read)
	limits, limitsErr := k.Limits(ctx, read)
	stopped, stoppedErr := k.Stopped(ctx, read)
	if err := cmp.Or(auditErr, limitsErr, stoppedErr); err != nil {
		h.miss("the audit log", app.KeeperCause(err))
		return
	}
	exchange := v.Keepers[slices.IndexFunc(v.Keepers, func(k health.Keeper) bool { return k.Status == status })].Exchange
	s := timeline.Source{Name: sharedSource, History: timeline.History{Now: status.NowMS.Go()}, Sent: exchange.Sent.Add(-time.Millisecond), Received: exchange.Received}
	if len(audit) > 0 && len(audit) >= limits.Audit {
		s.History.From = audit[0].At.Go()
	}
	for _, a := range audit {
		s.History.Events = append(s.History.Events, auditEvent(&a))
	}
	if i := slices.IndexFunc(h.sources, func(s timeline.Source) bool { return s.Name == status.ID && s.History.Replicated != nil }); i >= 0 {
		s.History.Events = append(s.History.Events, h.sources[i].History.Replicated...)
	}
	h.sources = append(h.sources, s)
	for _, n := range stopped {
		if n.At.Go().Add(-s.Offset()).After(since) && !h.known[n.ID] {
			h.miss(n.ID, "stopped; the history is on the node's disk")
		}
	}
}

func auditEvent(a *keeperapi.Audit) timeline.Event {
	e := timeline.Event{At: a.At.Go(), Kind: timeline.KindKnob, Text: a.What, By: a.Who}
	if a.Why != "" {
		e.Detail = "reason: " + a.Why
	}
	for prefix, kind := range map[string]string{"add token ": timeline.KindToken, "remove token ": timeline.KindToken,
		"forget node ": timeline.KindNode, "set limits": timeline.KindKeeper, "restore ": timeline.KindKeeper} {
		if strings.HasPrefix(a.What, prefix) {
			e.Kind = kind
		}
	}
	return e
}

// addAbsent accounts for the nodes and keepers that did not respond to the survey, or were not part of it.
func (h *histories) addAbsent(v *health.View) {
	followsKeepers := false
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.Stats == nil {
			h.miss(n.Name, n.Err)
		} else if mode := n.Stats.Follow.Mode; mode == pushdapi.FollowKeepers || mode == pushdapi.FollowEmbedded {
			followsKeepers = true
		}
	}
	for i := range v.Nodes {
		if s := v.Nodes[i].Stats; s != nil {
			for j := range s.Links {
				if name := s.Links[j].Node; !h.known[name] {
					h.miss(name, "in the fleet, but not queried")
				}
			}
		}
	}
	const both = "the keepers and the audit log"
	switch status := v.BestKeeper(); {
	case status != nil:
		for _, m := range status.Members {
			if !h.known[m.ID] {
				h.miss(m.ID, "this keeper did not respond, or is not listed in --keeper")
			}
		}
	case v.KeepersErr != "" || v.KeepersRefusal != "":
		h.miss(both, cmp.Or(v.KeepersErr, v.KeepersRefusal))
	case followsKeepers:
		h.miss(both, "give the keepers' addresses with --keeper or --context")
	}
	for _, text := range v.Unseen {
		if strings.Contains(text, "nodes") { // the gaps that concern keepers are covered above
			h.other = append(h.other, text)
		}
	}
}

// unseen lists what could not be read, and why.
func (h *histories) unseen() []string {
	all := []string{}
	for _, why := range slices.Sorted(maps.Keys(h.missing)) {
		slices.Sort(h.missing[why])
		all = append(all, health.Names(h.missing[why])+": "+why)
	}
	return append(all, h.other...)
}
