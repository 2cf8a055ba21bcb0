package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushctl/swarm"
)

// Demo is a little traffic that makes a node worth looking at.
type Demo struct {
	Conns int     // connections over all transports
	Rate  float64 // messages per second
}

const demoBytes = 200 // of a message

// demoProtos is the mix of transports.
func demoProtos() swarm.Mix[push.Proto] {
	return swarm.Mix[push.Proto]{{What: push.ProtoWS, Part: 0.7}, {What: push.ProtoSSE, Part: 0.14},
		{What: push.ProtoStream, Part: 0.1}, {What: push.ProtoPoll, Part: 0.06}}
}

// RunDemo keeps the traffic up until ctx ends, whatever the node does. One
// reader is slow, one has stalled, a fifth come and go; the first two are among
// the busiest users, so that they show in top.
func RunDemo(ctx context.Context, out *Out, t *Target, d Demo) error {
	n := max(d.Conns, 4)
	visitors := n / 5
	groups := []struct {
		first, n int
		profile  swarm.Profile
		protos   swarm.Mix[push.Proto]
	}{
		{3, n - 3 - visitors, swarm.Fast, demoProtos()},
		{1, 1, swarm.Slow, nil},
		{2, 1, swarm.Stalled, swarm.Mix[push.Proto]{{What: push.ProtoStream, Part: 1}}},
		{0, 1, swarm.Churn, nil},
		{n - visitors, visitors, swarm.Churn, nil},
	}
	var all []*swarm.Swarm
	defer func() {
		for _, s := range all {
			s.Close()
		}
	}()
	for _, g := range groups {
		if g.n == 0 {
			continue
		}
		s, err := swarm.New(swarm.Options{Target: t.Clients, TLS: t.TLS, Conns: g.n, Rate: 100, Protos: g.protos,
			Profiles:  swarm.Mix[swarm.Profile]{{What: g.profile, Part: 1}},
			User:      func(i int) string { return fmt.Sprintf("u-%d", g.first+i) },
			SlowBytes: 600, ChurnMean: 20 * time.Second, Reconnect: true, TriesMax: 250})
		if err != nil {
			return err
		}
		s.Start(ctx)
		all = append(all, s)
	}
	if err := demoBacklog(ctx, t, all[1:3]); err != nil && ctx.Err() == nil {
		out.linef("demo: %v; the slow clients start without a backlog", err)
	}
	out.linef("demo: %d connections, %s, until interrupted", n, rateText(d.Rate))
	var bursts sync.WaitGroup
	defer bursts.Wait()
	bursts.Go(func() { demoBursts(ctx, t, 3, visitors) })
	for ctx.Err() == nil {
		if err := demoPublish(ctx, t, n, d.Rate); err != nil && ctx.Err() == nil {
			out.linef("demo: %v; retrying", err)
		}
		_ = pause(ctx, time.Second+rand.N(time.Second))
	}
	return nil
}

// demoBacklog fills the queues of the users from u-1 on, which the traffic alone would take over a minute to do. The
// demo is then steady from its start, as an experiment needs it to be.
func demoBacklog(ctx context.Context, t *Target, readers []*swarm.Swarm) error {
	const messages = 1300 // for the default queue and the socket
	for _, s := range readers {
		select {
		case <-s.Ready():
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(2 * time.Second):
			return errors.New("the clients have not connected within 2 s")
		}
	}
	var lines []byte
	payload, now := newPayload(demoBytes, 0), swarm.NewClock().Now()
	for i := range messages * len(readers) {
		lines = payload.appendLine(lines, 1+i%len(readers), now)
	}
	return publishLines(ctx, t, lines)
}

// demoBursts sends a few messages at once to each of some users, every few seconds. Without them, a queue that is
// too short would lose messages only on a busy machine.
func demoBursts(ctx context.Context, t *Target, first, users int) {
	const messages, interval = 3, 3 * time.Second
	payload, clock := newPayload(demoBytes, 0), swarm.NewClock()
	for users > 0 && pause(ctx, interval) == nil {
		var lines []byte
		for i := range messages * users {
			lines = payload.appendLine(lines, first+i/messages, clock.Now())
		}
		_ = publishLines(ctx, t, lines) // demoPublish reports a node that fails
	}
}

func publishLines(ctx context.Context, t *Target, lines []byte) error {
	stream := t.Node.Publish(ctx, false, nil)
	sendErr := stream.SendLine(lines[:len(lines)-1])
	_, err := stream.Close()
	return errors.Join(sendErr, err)
}

func demoPublish(ctx context.Context, t *Target, users int, rate float64) error {
	p, err := NewPublisher(Publish{Node: t.Node.Addr(), Rate: rate, Arrivals: "poisson",
		Users: users, Choice: "zipf", Size: demoBytes})
	if err != nil {
		return err
	}
	defer p.Close()
	return p.Run(ctx)
}
