package capacity

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/probe"
	"github.com/pushfleet/pushfleet/pushctl/probe/workkind"
)

// ProbeTime is how long the probes watch the shadow.
const ProbeTime = 3 * time.Second

const (
	probeCPUMax = 0.2 // cores for each probe; the step has already been measured
	sitesMax    = 10
)

// probeNode runs the lock, GC and CPU probes: itself if it can, and otherwise through the node's probe service.
func probeNode(ctx context.Context, node *pushdapi.Client) *Probes {
	var source probe.Source = probe.Remote{Node: node}
	if target := localTarget(ctx, node); target != nil {
		defer target.Close()
		source = probe.Local{Target: target}
	}
	p := runProbes(ctx, source)
	if p.Work == nil {
		p.Work = profileNode(ctx, node).Work
	}
	return p
}

// profileNode uses the node's own CPU profile, which begins at once and needs no probe service.
func profileNode(ctx context.Context, node *pushdapi.Client) *Probes {
	times := workkind.Times{}
	if err := times.AddProfile(ctx, node, ProbeTime); err != nil {
		return &Probes{Missing: []string{err.Error()}}
	}
	return &Probes{Work: times.Shares()}
}

// localTarget returns nil unless this process can probe the node.
func localTarget(ctx context.Context, node *pushdapi.Client) *probe.Target {
	v, err := node.Version(ctx)
	here := pushdapi.Here()
	if err != nil || v.Place == nil || !v.Place.SameHost(here) || !probe.Privileged() {
		return nil
	}
	pid := v.Place.PID
	if v.Place.PIDs != here.PIDs {
		pid, err = probe.PIDIn(v.Place.PIDs, pid)
	}
	if err != nil {
		return nil
	}
	target, err := probe.Find(pid)
	if err != nil {
		return nil
	}
	return target
}

func runProbes(ctx context.Context, source probe.Source) *Probes {
	o := probe.Options{Duration: ProbeTime, MaxCPU: probeCPUMax}
	p := &Probes{}
	var errs [3]error
	var wg sync.WaitGroup
	wg.Go(func() { p.Locks, errs[0] = lockSites(ctx, source, o) })
	wg.Go(func() { errs[1] = p.addCPU(ctx, source, o) })
	wg.Go(func() { p.GC, errs[2] = gcSummary(ctx, source, o) })
	wg.Wait()
	for _, err := range errs {
		switch {
		case errors.Is(err, probe.ErrNoService):
			p.Missing = append(p.Missing, "the shadow's host has no probe service. There, run: sudo systemctl enable --now pushctl-probe.socket")
		case err != nil:
			p.Missing = append(p.Missing, err.Error())
		}
	}
	p.Missing = slices.Compact(p.Missing)
	return p
}

func lockSites(ctx context.Context, source probe.Source, o probe.Options) ([]Site, error) {
	r, err := source.Locks(ctx, probe.LockOptions{Options: o, Go: true, By: probe.ByStack})
	if err != nil {
		return nil, err
	}
	waited := map[string]float64{}
	for _, s := range r.Sites {
		waited[s.Stack.Site().Func] += s.Total
	}
	for _, s := range r.Waiting {
		waited[s.Stack.Site().Func] += s.Oldest * float64(len(s.Goroutines))
	}
	return rank(waited), nil
}

func (p *Probes) addCPU(ctx context.Context, source probe.Source, o probe.Options) error {
	r, err := source.CPU(ctx, probe.CPUOptions{Options: o, Hertz: 499})
	if err != nil {
		return err
	}
	samples := map[string]float64{}
	for _, f := range r.Functions {
		samples[f.Func] += float64(f.Own)
	}
	p.CPU = rank(samples)
	p.Work = r.Work
	return nil
}

func gcSummary(ctx context.Context, source probe.Source, o probe.Options) (*GC, error) {
	r, err := source.GC(ctx, probe.GCOptions{Options: o})
	if err != nil {
		return nil, err
	}
	return &GC{Seconds: r.Seconds, Cycles: uint64(r.Count), PauseMax: r.Pauses.Max}, nil
}

// rank returns the functions with the largest weights. The result is not nil.
func rank(weights map[string]float64) []Site {
	var total float64
	for _, weight := range weights {
		total += weight
	}
	sites := []Site{}
	for function, weight := range weights {
		if weight > 0 {
			name, _, _ := strings.Cut(cmp.Or(function, "unknown"), "[") // without type arguments
			sites = append(sites, Site{Function: path.Base(cmp.Or(name, function)), Percent: 100 * weight / total})
		}
	}
	slices.SortFunc(sites, func(a, b Site) int {
		return cmp.Or(cmp.Compare(b.Percent, a.Percent), cmp.Compare(a.Function, b.Function))
	})
	return sites[:min(len(sites), sitesMax)]
}
