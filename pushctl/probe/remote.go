package probe

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// ErrNoService means that a node cannot run probes: its host's probe service is off.
var ErrNoService = errors.New("no probe service")

// Remote probes a node through the probe service of the node's host. It needs the role admin, and no local privileges.
// A canceled probe returns an error instead of a report, Options.Ending is not called, and a MaxCPU of 0 means one core.
type Remote struct {
	Node   *pushdapi.Client
	Keeper bool // probe keeper.service on the node's host instead of the node
}

// frame is one object in the service's response. The last frame has Report or Error.
type frame[R any] struct {
	Began   bool       `json:"began,omitempty"`
	Cycle   *Cycle     `json:"cycle,omitempty"`
	Partial *R         `json:"partial,omitempty"`
	Report  *R         `json:"report,omitempty"`
	Stacks  []Weighted `json:"stacks,omitempty"`
	Error   string     `json:"error,omitempty"`
}

// GC implements Source.
func (r Remote) GC(ctx context.Context, o GCOptions) (*GCReport, error) {
	cycles := []*Cycle{} // the caller may add to the cycles that it receives
	last, err := call(ctx, r, pushdapi.ProbeRequest{Kind: "gc", Assist: o.Assist}, o.Options, func(f frame[GCReport]) {
		if f.Cycle == nil {
			return
		}
		cycles = append(cycles[max(0, len(cycles)+1-CyclesMax):], f.Cycle)
		if o.Cycle != nil {
			o.Cycle(f.Cycle)
		}
	})
	if err != nil {
		return nil, err
	}
	last.Report.Cycles, last.Report.stacks = cycles, last.Stacks
	return last.Report, nil
}

// Locks implements Source.
func (r Remote) Locks(ctx context.Context, o LockOptions) (*LockReport, error) {
	request := pushdapi.ProbeRequest{Kind: "lock", Go: o.Go, Kernel: o.Kernel, Holders: o.Holders, By: string(o.By), Min: o.Min}
	last, err := call(ctx, r, request, o.Options, onPartial(o.Look))
	if err != nil {
		return nil, err
	}
	last.Report.stacks = last.Stacks
	return last.Report, nil
}

// CPU implements Source.
func (r Remote) CPU(ctx context.Context, o CPUOptions) (*CPUReport, error) {
	last, err := call(ctx, r, pushdapi.ProbeRequest{Kind: "cpu", Hertz: o.Hertz}, o.Options, onPartial[CPUReport](nil))
	if err != nil {
		return nil, err
	}
	last.Report.stacks = last.Stacks
	return last.Report, nil
}

// Sched implements Source.
func (r Remote) Sched(ctx context.Context, o Options) (*SchedReport, error) {
	last, err := call(ctx, r, pushdapi.ProbeRequest{Kind: "sched"}, o, onPartial[SchedReport](nil))
	return last.Report, err
}

// Net implements Source.
func (r Remote) Net(ctx context.Context, o NetOptions) (*NetReport, error) {
	last, err := call(ctx, r, pushdapi.ProbeRequest{Kind: "net", Peers: o.Peers}, o.Options, onPartial(o.Look))
	return last.Report, err
}

func onPartial[R any](show func(*R)) func(frame[R]) {
	return func(f frame[R]) {
		if show != nil && f.Partial != nil {
			show(f.Partial)
		}
	}
}

// call runs one probe and returns the frame with its report. progress receives cycles and partial reports.
func call[R any](ctx context.Context, r Remote, request pushdapi.ProbeRequest, o Options, progress func(frame[R])) (frame[R], error) {
	request.Keeper, request.Duration, request.Interval, request.MaxCPU = r.Keeper, o.Duration, o.Interval, cmp.Or(o.MaxCPU, 1)
	stream, err := r.Node.Probe(ctx, request)
	if e, ok := errors.AsType[*pushdapi.Error](err); ok && e.Status == http.StatusNotFound {
		err = ErrNoService
	}
	if err != nil {
		return frame[R]{}, err
	}
	defer stream.Close()
	frames := json.NewDecoder(io.LimitReader(stream, pushdapi.ProfileMax))
	for {
		var f frame[R]
		err := frames.Decode(&f)
		switch {
		case ctx.Err() != nil:
			return frame[R]{}, fmt.Errorf("the probe was stopped before its report: %w", ctx.Err())
		case err != nil:
			return frame[R]{}, fmt.Errorf("the probe ended without a report (%w); if the node was restarted or upgraded, run the probe again", err)
		case f.Error != "":
			return frame[R]{}, fmt.Errorf("probe service: %s", f.Error)
		case f.Report != nil:
			return f, nil
		case f.Began && o.Began != nil:
			o.Began()
		default:
			progress(f)
		}
	}
}
