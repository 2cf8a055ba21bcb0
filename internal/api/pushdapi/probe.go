package pushdapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"time"
)

// Limits of a probe that a node requests from its host's probe service.
const (
	ProbeDurationMax = 5 * time.Minute
	ProbeIntervalMin = 100 * time.Millisecond
	ProbeGrace       = time.Minute // to attach and to report, on top of the duration
	ProbeHertzMax    = 1000
	ProbePeersMax    = 16
	ProbeRequestMax  = 2048 // bytes
)

// ProbeRequest is the body of POST /v1/probe, which the node passes to the privileged probe service.
// It must never have a field for a process ID, a path or free text.
type ProbeRequest struct {
	Kind     string        `json:"kind"`             // gc, lock, cpu, sched or net
	Keeper   bool          `json:"keeper,omitempty"` // probe the host's keeper.service instead of the node
	Duration time.Duration `json:"duration_ns"`
	MaxCPU   float64       `json:"max_cpu"`               // share of one core, above 0 and at most 1
	Interval time.Duration `json:"interval_ns,omitempty"` // lock and net: between partial reports

	Assist  bool             `json:"assist,omitempty"`  // gc
	Hertz   int              `json:"hertz,omitempty"`   // cpu
	Go      bool             `json:"go,omitempty"`      // lock
	Kernel  bool             `json:"kernel,omitempty"`  // lock
	Holders bool             `json:"holders,omitempty"` // lock
	By      string           `json:"by,omitempty"`      // lock: site, stack, lock or goroutine
	Min     time.Duration    `json:"min_ns,omitempty"`  // lock
	Peers   []netip.AddrPort `json:"peers,omitempty"`   // net
}

// Validate returns an error if a field is outside its limits.
func (r *ProbeRequest) Validate() error {
	badPeer := func(p netip.AddrPort) bool { return !p.IsValid() || p.Addr().Zone() != "" }
	switch {
	case !slices.Contains([]string{"gc", "lock", "cpu", "sched", "net"}, r.Kind):
		return fmt.Errorf("unknown probe %.20q: use gc, lock, cpu, sched or net", r.Kind)
	case r.Duration <= 0 || r.Duration > ProbeDurationMax:
		return fmt.Errorf("duration %s: the probe service needs a positive duration of at most %s", r.Duration, ProbeDurationMax)
	case r.MaxCPU <= 0 || r.MaxCPU > 1:
		return fmt.Errorf("max_cpu %g: expected a share above 0 and at most 1", r.MaxCPU)
	case r.Interval != 0 && r.Interval < ProbeIntervalMin:
		return fmt.Errorf("interval %s: expected at least %s", r.Interval, ProbeIntervalMin)
	case r.Kind == "cpu" && (r.Hertz < 1 || r.Hertz > ProbeHertzMax):
		return fmt.Errorf("hertz %d: expected 1 to %d", r.Hertz, ProbeHertzMax)
	case r.Kind == "lock" && !r.Go && !r.Kernel:
		return errors.New("no kind of lock is selected: set go, kernel or both")
	case !slices.Contains([]string{"", "site", "stack", "lock", "goroutine"}, r.By):
		return fmt.Errorf("by %.20q: use site, stack, lock or goroutine", r.By)
	case r.Min < 0:
		return fmt.Errorf("min %s: expected a positive duration", r.Min)
	case len(r.Peers) > ProbePeersMax || slices.ContainsFunc(r.Peers, badPeer):
		return fmt.Errorf("peers: expected at most %d addresses, each with a port and without a zone", ProbePeersMax)
	}
	return nil
}

// String describes a valid request for logs and the timeline.
func (r *ProbeRequest) String() string {
	target := "node"
	if r.Keeper {
		target = "keeper"
	}
	return fmt.Sprintf("probe %s of the %s for %s", r.Kind, target, r.Duration)
}

// Probe starts a probe on the node's host, and returns the probe service's stream of JSON objects.
// Closing the stream stops the probe.
func (c *Client) Probe(ctx context.Context, r ProbeRequest) (io.ReadCloser, error) {
	body, err := json.Marshal(r)
	if err != nil {
		return nil, fmt.Errorf("encode request: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, r.Duration+ProbeGrace)
	resp, err := c.open(ctx, http.MethodPost, "/v1/probe", nil, bytes.NewReader(body))
	if err != nil {
		cancel()
		return nil, err
	}
	return &bounded{resp.Body, cancel}, nil
}
