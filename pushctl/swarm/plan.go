package swarm

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/pushfleet/pushfleet/internal/text/units"
)

// Memory per connection in bytes, for the plan. The kernel's figure is one
// socket, measured with a million pairs; ours is the record and its share of
// timers.
const (
	kernelBytes = 4750
	userBytes   = recordBytesMax + 32
	tlsBytes    = 16 << 10 // with garbage
	baseBytes   = 16 << 20
)

// tlsSeconds is the CPU that both ends need for a handshake.
const tlsSeconds = 0.001

// Descriptors that are not client connections: per table for Go, the poller
// and what the program has open, and per worker for its poller and timer.
const (
	fdsReserved  = 64
	fdsPerWorker = 4
)

// Plan is how a swarm will hold its connections.
type Plan struct {
	Conns          int        `json:"connections"`
	Workers        int        `json:"workers"`
	PerWorker      int        `json:"per_worker"` // the last worker may have fewer
	Unshare        bool       `json:"unshare"`
	FirstSource    netip.Addr `json:"first_source"` // invalid: the kernel chooses
	Sources        int        `json:"sources"`
	PortsPerSource int        `json:"ports_per_source"`
	FDs            int        `json:"fds"`     // of the fullest descriptor table
	FDLimit        int        `json:"fds_max"` // of one table
	UserBytes      int64      `json:"user_bytes"`
	KernelBytes    int64      `json:"kernel_bytes"` // of this side's sockets
	RampSeconds    float64    `json:"ramp_seconds"`
}

// ErrNeedsUnshare is wrapped by a refusal that Options.Unshare would lift.
var ErrNeedsUnshare = errors.New("the connections do not fit in one file descriptor table")

// MakePlan works out addresses, descriptors and memory, and refuses what this
// machine cannot hold, saying what to change.
func MakePlan(o Options) (Plan, error) {
	h, err := readHost()
	if err != nil {
		return Plan{}, err
	}
	return makePlan(o, h)
}

func makePlan(o Options, h host) (Plan, error) {
	o.defaults()
	if err := check(o); err != nil {
		return Plan{}, err
	}
	p := Plan{Conns: o.Conns, Unshare: o.Unshare, FDLimit: h.fdLimit}
	if o.FDsMax > 0 {
		p.FDLimit = min(p.FDLimit, o.FDsMax)
	}
	p.UserBytes = baseBytes + int64(o.Conns)*userBytes
	p.RampSeconds = float64(o.Conns) / o.Rate
	if o.TLS != nil {
		p.RampSeconds = max(p.RampSeconds, float64(o.Conns)*tlsSeconds)
		p.UserBytes += int64(o.Conns) * tlsBytes
	}
	p.KernelBytes = int64(o.Conns) * kernelBytes
	for _, step := range []func(*Plan, Options, host) error{planFDs, planSources, planMachine} {
		if err := step(&p, o, h); err != nil {
			return Plan{}, err
		}
	}
	return p, nil
}

func check(o Options) error {
	switch {
	case !o.Target.IsValid() || !o.Target.Addr().Unmap().Is4():
		return fmt.Errorf("target %v: expected an IPv4 address and port, for example 127.0.0.1:7400", o.Target)
	case o.Conns < 1 || o.Conns > ConnsMax:
		return fmt.Errorf("%d connections: expected 1 to %d", o.Conns, ConnsMax)
	case o.Workers < 0 || o.Workers > o.Conns:
		return fmt.Errorf("%d workers for %d connections: each worker needs at least one connection", o.Workers, o.Conns)
	}
	return nil
}

// planFDs divides the connections among workers.
func planFDs(p *Plan, o Options, h host) error {
	p.Workers = o.Workers
	if !o.Unshare {
		if p.Workers == 0 {
			p.Workers = max(1, min(4, o.Conns/50_000))
		}
		p.PerWorker = ceil(o.Conns, p.Workers)
		p.Workers = ceil(o.Conns, p.PerWorker)
		p.FDs = o.Conns + max(fdsReserved, h.fdsOpen) + p.Workers*fdsPerWorker
		if p.FDs > p.FDLimit {
			return fmt.Errorf("%s connections need %s file descriptors, but the limit is %s: %w; "+
				"give each worker its own table (--unshare), or raise the limit (ulimit -n %d)",
				units.Count(p.Conns), units.Count(p.FDs), units.Count(p.FDLimit), ErrNeedsUnshare, p.FDs)
		}
		return nil
	}
	// Each table begins as a copy of the shared one, with every worker's poller
	// in it, so more workers leave less room in each.
	overhead := func(workers int) int { return max(fdsReserved, h.fdsOpen) + workers*fdsPerWorker }
	if p.Workers == 0 {
		for p.Workers = 1; ; p.Workers++ {
			room := p.FDLimit - overhead(p.Workers)
			if room < 1 {
				return fmt.Errorf("%s connections do not fit within a limit of %s file descriptors per table; "+
					"raise the limit (ulimit -n) or use fewer connections", units.Count(p.Conns), units.Count(p.FDLimit))
			}
			if p.Workers*room >= o.Conns {
				break
			}
		}
	}
	p.PerWorker = ceil(o.Conns, p.Workers)
	p.Workers = ceil(o.Conns, p.PerWorker)
	p.FDs = p.PerWorker + overhead(p.Workers)
	if p.FDs > p.FDLimit {
		return fmt.Errorf("%d workers would need %s file descriptors each, but the limit is %s; omit --workers to choose the number automatically",
			p.Workers, units.Count(p.FDs), units.Count(p.FDLimit))
	}
	return nil
}

// planSources finds how many source addresses the ports suffice for.
func planSources(p *Plan, o Options, h host) error {
	ports := h.portHigh - h.portLow + 1
	// connect tries every second port of the range first; once that half is
	// used up, each connect walks through all of it (a millisecond and more).
	p.PortsPerSource = max(1, ports*4/10)
	p.Sources = ceil(o.Conns, p.PortsPerSource)
	switch p.FirstSource = o.Source; {
	case o.Source.IsValid():
	case o.Target.Addr().IsLoopback():
		p.FirstSource = netip.AddrFrom4([4]byte{127, 0, 0, 2})
	case p.Sources > 1:
		return fmt.Errorf("%s connections to %v need %d source addresses, but this host has one address with %s ports; use fewer connections, or widen the port range (sysctl net.ipv4.ip_local_port_range)",
			units.Count(p.Conns), o.Target, p.Sources, units.Count(p.PortsPerSource))
	}
	return nil
}

// planMachine refuses what the machine as a whole cannot hold. On loopback
// both ends of every connection are here.
func planMachine(p *Plan, o Options, h host) error {
	ends := int64(1)
	if o.Target.Addr().IsLoopback() {
		ends = 2
	}
	if files := int64(h.fileNr) + ends*int64(o.Conns); h.fileMax > 0 && files > h.fileMax {
		return fmt.Errorf("%s connections need %s open files on this machine, but fs.file-max is %s; raise the limit (sysctl fs.file-max=%d) or use fewer connections",
			units.Count(p.Conns), units.Count(files), units.Count(h.fileMax), files)
	}
	if need := p.UserBytes + ends*p.KernelBytes; need > h.freeBytes {
		return fmt.Errorf("%s connections need %s of memory (%s in the kernel), but only %s is free; use at most %s connections",
			units.Count(p.Conns), units.Bytes(need), units.Bytes(ends*p.KernelBytes), units.Bytes(h.freeBytes),
			units.Count(max(0, (h.freeBytes-baseBytes)/(userBytes+ends*kernelBytes))))
	}
	return nil
}

// String is the plan in one line.
func (p Plan) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s connections from ", units.Count(p.Conns))
	switch {
	case !p.FirstSource.IsValid():
		b.WriteString("this host's address")
	case p.Sources == 1:
		fmt.Fprintf(&b, "%v", p.FirstSource)
	default:
		fmt.Fprintf(&b, "%v to %v with %s ports each", p.FirstSource, addTo(p.FirstSource, p.Sources-1), units.Count(p.PortsPerSource))
	}
	fmt.Fprintf(&b, ", %s fds of %s", units.Count(p.FDs), units.Count(p.FDLimit))
	if p.Unshare {
		fmt.Fprintf(&b, " in each of %d tables", p.Workers)
	}
	fmt.Fprintf(&b, ", %s, ramp %.3g s", units.Bytes(p.UserBytes+p.KernelBytes), p.RampSeconds)
	return b.String()
}

func ceil(a, b int) int { return (a + b - 1) / b }

// addTo returns the IPv4 address n after a.
func addTo(a netip.Addr, n int) netip.Addr {
	b := a.As4()
	v := uint32(b[0])<<24 | uint32(b[1])<<16 | uint32(b[2])<<8 | uint32(b[3])
	v += uint32(n)
	return netip.AddrFrom4([4]byte{byte(v >> 24), byte(v >> 16), byte(v >> 8), byte(v)})
}
