package probe

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// requestTimeout limits the wait for the request of a new connection.
const requestTimeout = 10 * time.Second

// Serve runs one probe for the node at the other end of conn, and writes an audit line to log.
// The node is unprivileged and is not trusted: Serve validates the request, and finds the target itself.
// The probe stops and reports when the node closes its side. The caller closes conn.
func Serve(ctx context.Context, conn *net.UnixConn, log io.Writer) (err error) {
	out := &responder{encoder: json.NewEncoder(conn)}
	defer func() {
		if err != nil {
			out.send(frame[any]{Error: err.Error()})
		}
	}()
	if err := conn.SetReadDeadline(time.Now().Add(requestTimeout)); err != nil {
		return err
	}
	request, err := readRequest(conn)
	if err != nil {
		return err
	}
	if err := conn.SetDeadline(time.Now().Add(request.Duration + pushdapi.ProbeGrace)); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // ends with conn
		io.CopyN(io.Discard, conn, pushdapi.ProbeRequestMax)
		cancel()
	}()
	target, err := serviceTarget(ctx, conn, request.Keeper)
	if err != nil {
		return err
	}
	defer target.Close()
	fmt.Fprintf(log, "running %s on process %d\n", &request, target.PID)
	return out.run(ctx, Local{target}, request)
}

func readRequest(r io.Reader) (request pushdapi.ProbeRequest, err error) {
	d := json.NewDecoder(io.LimitReader(r, pushdapi.ProbeRequestMax))
	d.DisallowUnknownFields()
	if err := d.Decode(&request); err != nil {
		return request, fmt.Errorf("cannot read the request: %w; pushd and pushctl on this host must have the same version", err)
	}
	return request, request.Validate()
}

// responder writes the frames of one response. It is safe for concurrent use.
type responder struct {
	mu      sync.Mutex
	encoder *json.Encoder
}

// send writes a frame. Callbacks can ignore its error, because a broken connection also stops the probe.
func (w *responder) send(f frame[any]) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.encoder.Encode(f)
}

func (w *responder) partial(report any) {
	hideKernelAddresses(report)
	w.send(frame[any]{Partial: &report})
}

func (w *responder) finish(report any, err error) error {
	if err != nil {
		return err
	}
	hideKernelAddresses(report)
	last := frame[any]{Report: &report}
	if r, ok := report.(interface{ Stacks() []Weighted }); ok {
		last.Stacks = r.Stacks()
	}
	return w.send(last)
}

// run executes a valid request.
func (w *responder) run(ctx context.Context, s Source, r pushdapi.ProbeRequest) error {
	o := Options{Duration: r.Duration, Interval: r.Interval, MaxCPU: r.MaxCPU, Began: func() { w.send(frame[any]{Began: true}) }}
	switch r.Kind {
	case "gc":
		return w.finish(s.GC(ctx, GCOptions{Options: o, Assist: r.Assist, Cycle: func(c *Cycle) { w.send(frame[any]{Cycle: c}) }}))
	case "lock":
		return w.finish(s.Locks(ctx, LockOptions{Options: o, Go: r.Go, Kernel: r.Kernel, Min: r.Min, By: By(r.By), Holders: r.Holders,
			Look: func(report *LockReport) { w.partial(report) }}))
	case "cpu":
		return w.finish(s.CPU(ctx, CPUOptions{Options: o, Hertz: r.Hertz}))
	case "sched":
		return w.finish(s.Sched(ctx, o))
	}
	options := NetOptions{Options: o, Peers: r.Peers}
	if r.Interval > 0 {
		options.Look = func(report *NetReport) { w.partial(report) }
	}
	return w.finish(s.Net(ctx, options))
}

// hideKernelAddresses keeps the kernel's memory layout from an unprivileged process.
func hideKernelAddresses(report any) {
	r, ok := report.(*LockReport)
	if !ok {
		return
	}
	for i := range r.Sites {
		if r.Sites[i].InKernel {
			r.Sites[i].Lock = 0
		}
	}
}
