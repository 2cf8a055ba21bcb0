package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/pushfleet/pushfleet/internal/text/units"
)

// Load is what a run puts on a node: connections, messages or both.
type Load struct {
	Clients
	Publish
	For    time.Duration // of the messages, or else of the connections; 0: until interrupted, or Count is reached
	Report string        // files to write, without suffix; "": none
}

// hold opens connections, if there are to be any, has f do what the run is about
// and reports; tell adds what only this kind of run has to say. Who interrupts a run
// gets a report too.
func (r *run) hold(ctx context.Context, c Clients, title, files string, f func() error, tell func()) (*Report, error) {
	if err := r.identify(ctx); err != nil {
		return nil, err
	}
	before := r.pss(ctx)
	var err error
	if c.Conns > 0 {
		if err := r.plan(c); err != nil {
			return nil, err
		}
		defer r.swarm.Close()
		err = r.connect(ctx)
	}
	if err == nil {
		err = f()
	}
	switch {
	case err != nil && ctx.Err() == nil && r.pub == nil:
		return nil, err // nothing to report yet
	case err != nil && ctx.Err() == nil:
		r.report.invalid("%v", err)
	case err != nil:
		r.report.Ended = "interrupted"
	}
	if r.report.Seconds == 0 {
		r.report.Seconds = r.out.Now().Sub(r.begin).Seconds()
	}
	memory := ""
	if c.Conns > 0 {
		memory = r.memory(context.WithoutCancel(ctx), before)
	}
	r.finish()
	r.report.Title = title
	tell()
	if memory != "" {
		r.out.linef("node  %s", memory)
	}
	if c := r.report.Clients; c != nil && c.Closed > 0 {
		r.out.linef("closed: %s", reasons(c.ClosedBy))
	}
	r.out.verdict(r.report)
	return r.report, r.write(files)
}

// write writes the report's files, if there are to be any.
func (r *run) write(base string) error {
	if base == "" {
		return nil
	}
	names, err := r.report.Write(base)
	r.out.files(names)
	return err
}

// memory notes the node's memory per connection and returns it in words;
// before is the node's memory before the ramp, 0 if not known.
func (r *run) memory(ctx context.Context, before int64) string {
	pss, n := r.pss(ctx), r.swarm.Snapshot().Open
	if pss == 0 || n == 0 {
		return ""
	}
	r.report.figure("memory_pss", float64(pss), "B", Lower)
	r.report.figure("memory_per_connection", float64(pss)/float64(n), "B", Lower)
	text := fmt.Sprintf("memory %s B/connection", units.Count(pss/int64(n)))
	if before > 0 {
		grown := float64(pss-before) / float64(n)
		r.report.figure("memory_growth_per_connection", grown, "B", Lower)
		text += fmt.Sprintf(", %s B excluding the idle node's %s", whole(grown), units.Bytes(before))
	}
	return text + r.flat()
}

// RunFlood opens the connections, holds them and says what became of them.
func RunFlood(ctx context.Context, out *Out, t *Target, l Load) (*Report, error) {
	r := newRun(out, t, "flood")
	return r.hold(ctx, l.Clients, "flood of "+units.Plural(int64(l.Conns), "connection"), l.Report, func() error {
		r.phase = "hold"
		if l.For > 0 {
			return r.sleep(ctx, l.For)
		}
		return r.each(ctx, nil)
	}, func() {
		if n := r.report.Clients.Malformed; n > 0 {
			r.report.wrong("%s frames violated the protocol", units.Count(n))
		}
	})
}

// RunMsggen publishes at a steady rate to users that others hold, and says how
// late it was itself.
func RunMsggen(ctx context.Context, out *Out, t *Target, l Load) (*Report, error) {
	r := newRun(out, t, "msggen")
	l.Node, r.report.Rate = t.Node.Addr(), l.Rate
	var p *Published
	return r.hold(ctx, Clients{}, "msggen: "+rateText(l.Rate), l.Report, func() error {
		r.phase = "load"
		err := r.publish(ctx, l.Publish, l.For)
		if p = r.end(); p != nil {
			r.report.judge(p, l.Rate)
		}
		if ctx.Err() != nil && l.For == 0 {
			return nil // as it was meant
		}
		return err
	}, func() {
		if p == nil { // interrupted before it began
			return
		}
		if p.Errors > 0 {
			r.report.wrong("the node refused %s: %s", units.Plural(p.Errors, "line"), p.Error)
		}
		out.linef("sent %s in %s, %s/s   delivered %s  absent %s  kept %s", units.Count(p.Sent), span(r.report.Seconds),
			whole(float64(p.Sent)/r.report.Seconds), units.Count(p.Result.Delivered), units.Count(p.Result.Absent), units.Count(p.Result.Kept))
		out.linef("generator lag p50 %s  p99 %s  max %s   blocked by the node %s", get(r.report, "generator_lag_p50"),
			get(r.report, "generator_lag_p99"), get(r.report, "generator_lag_max"), span(p.Blocked.Seconds()))
	})
}

// settle is the time between ramp and load, for both sides to come to rest.
const settle = time.Second

// RunSoak runs flood and publisher together and measures the node meanwhile.
func RunSoak(ctx context.Context, out *Out, t *Target, l Load) (*Report, error) {
	r := newRun(out, t, "soak")
	title := fmt.Sprintf("soak: %s, %s", units.Plural(int64(l.Conns), "connection"), rateText(l.Rate))
	return r.hold(ctx, l.Clients, title, l.Report, func() error {
		if err := r.sleep(ctx, settle); err != nil {
			return err
		}
		return r.soak(ctx, &l)
	}, r.summary)
}

func rateText(rate float64) string {
	if rate == 0 {
		return "as fast as possible"
	}
	return whole(rate) + " messages/s"
}

// soak is the loaded part.
func (r *run) soak(ctx context.Context, s *Load) error {
	p := s.Publish
	p.Node, p.Users, p.Received = r.target.Node.Addr(), s.Conns, r.swarm.Received
	r.report.Rate = p.Rate
	r.phase = "load"
	r.mark()
	begin := r.take()
	err := r.publish(ctx, p, s.For)
	published := r.end()
	if published == nil {
		return err
	}
	r.phase = "drain"
	r.drain(ctx, begin.received+int64(published.Result.Delivered), s.exact())
	return r.results(begin, published, s, err)
}

// end reads what the publisher did, nil if there was none.
func (r *run) end() *Published {
	if r.pub == nil {
		return nil
	}
	p := r.pub.Snapshot()
	r.report.Seconds = p.Sending.Seconds()
	return &p
}

func (r *run) results(begin mark, p *Published, s *Load, err error) error {
	iv := begin.until(r.take())
	c := r.swarm.Snapshot()
	exact := s.exact()
	if st := r.stats(context.Background()); st != nil && st.Connections.Total > c.Open {
		exact = false
		r.report.note("the node also has %s from other clients", units.Plural(st.Connections.Total-c.Open, "connection"))
	}
	r.report.check(c, p, iv.received, exact && err == nil)
	r.report.judge(p, s.Rate)
	if s.Rate > 0 {
		r.report.latency("latency", quantiles(&iv.latency.Kind[0]))
	}
	r.report.costs(iv)
	return err
}

// costs are the node's CPU and switches per message received.
func (r *Report) costs(iv interval) {
	n := float64(iv.received)
	r.figure("receive_rate", n/max(r.Seconds, 1e-9), "1/s", Higher)
	if n == 0 || iv.cpu <= 0 {
		return
	}
	r.figure("cpu_per_10k", iv.cpu/n*1e4, "s", Lower)
	r.figure("deliveries_per_cpu_second", n/iv.cpu, "1/s", Higher)
	if iv.switches > 0 { // threads that ended take theirs with them
		r.figure("switches_per_message", iv.switches/n, "1", Lower)
	}
}

// flat notes how much the node's memory grew under load, and says it.
func (r *run) flat() string {
	var load []Sample
	for _, s := range r.report.Samples {
		if s.Phase == "load" && s.NodePSS > 0 {
			load = append(load, s)
		}
	}
	if len(load) < 2 {
		return ""
	}
	grown := float64(load[len(load)-1].NodePSS)/float64(load[0].NodePSS) - 1
	r.report.figure("memory_growth", grown, "share", Lower)
	return fmt.Sprintf(", %+.1f %% over the run", grown*100)
}

// summary prints the figures in a few lines.
func (r *run) summary() {
	rep := r.report
	if _, ok := rep.Get("latency_p50"); ok {
		r.out.linef("latency from intended send   p50 %s  p99 %s  p99.9 %s  max %s",
			get(rep, "latency_p50"), get(rep, "latency_p99"), get(rep, "latency_p999"), get(rep, "latency_max"))
	}
	if cpu, ok := rep.Get("cpu_per_10k"); ok {
		each, _ := rep.Get("deliveries_per_cpu_second")
		r.out.linef("node  cpu %.2f s/10k msg, %s deliveries per cpu-s, %s switches/msg", cpu,
			whole(each), get(rep, "switches_per_message"))
	} else if r.target.PID == 0 {
		r.out.linef("node  cpu unknown: process not found (run as the node's user, or as root)")
	}
	if c := rep.Clients; c != nil {
		r.out.linef("lost %s, duplicates %s, out of order %s, reported as dropped %s",
			units.Count(c.Lost), units.Count(c.Duplicates), units.Count(c.OutOfOrder), units.Count(c.Declared))
	}
	if len(rep.Invalid) == 0 && rep.Rate > 0 {
		r.out.linef("generator lag p99 %s: valid", get(rep, "generator_lag_p99"))
	}
}
