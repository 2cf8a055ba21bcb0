package conns

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/why"
	"github.com/pushfleet/pushfleet/internal/metrics/hist"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
)

// watchEvery is the time between looks at a connection that is watched.
const watchEvery = 25 * time.Millisecond

// watchWait is how long a loop may take to answer a look. It is longer than
// what anybody waits elsewhere: that a loop is stuck is what a watcher wants to
// know.
const watchWait = 10 * time.Second

// asked is how many looks a client has to answer the ping that a watch begins
// with.
const asked = 10

// watcher is one connection under watch. One goroutine uses it.
type watcher struct {
	c    *Conns
	h    push.Handle
	late hist.Log
	w    pushdapi.Watched

	waiting, unsent, walking int                // looks that found so
	drops                    uint32             // of the connection, as of the last look
	behind                   float64            // seconds by which the client read late, at most
	transit                  instrument.Transit // as of the last look
	unacked                  time.Time          // since when data was on its way at each look; zero: none is
}

// edge is a connection and its node at the beginning or the end.
type edge struct {
	at      time.Time
	conn    pushdapi.Conn
	turns   hist.Log
	process processLook
	still   float64       // seconds since the start in which the node stood still
	shaken  time.Duration // of TLS handshakes
}

// Watch takes d and returns what was seen of a connection, or ErrNotFound.
func (c *Conns) Watch(ctx context.Context, h push.Handle, d time.Duration) (pushdapi.Watched, error) {
	w := &watcher{c: c, h: h}
	first, err := w.edge(ctx)
	if err != nil {
		return w.w, err
	}
	w.drops = uint32(first.conn.Drops)
	if err := c.on(ctx, h, func(t *session.Table) { t.Ask(h) }); err != nil {
		return w.w, err
	}
	if err := w.look(ctx, first.at, d); err != nil {
		return w.w, err
	}
	last, err := w.edge(ctx)
	if err != nil {
		return w.w, err
	}
	w.sum(first, last)
	return w.w, nil
}

// edge looks at all.
func (w *watcher) edge(ctx context.Context) (*edge, error) {
	ctx, cancel := context.WithTimeout(ctx, watchWait)
	defer cancel()
	e := new(edge)
	var err error
	if e.conn, e.at, err = w.c.describe(ctx, w.h); err != nil {
		return nil, err
	}
	turns := new(hist.Log) // a loop that is late may still write to it
	if err := w.c.on(ctx, w.h, func(t *session.Table) { t.Meter().Turns(turns) }); err != nil {
		return nil, err
	}
	e.turns, e.process = *turns, lookAtProcess()
	e.still, _ = w.c.Standstill()
	e.shaken = w.c.Loops.Shared.TLS.Busy()
	return e, nil
}

// look looks at the connection all the time. A look that could not be taken
// because the one before was not answered counts as late too: what came in
// then waited as well.
func (w *watcher) look(ctx context.Context, from time.Time, d time.Duration) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	end := from.Add(d)
	for due := from.Add(watchEvery); ; {
		timer.Reset(time.Until(due))
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-timer.C:
		}
		if !due.Before(end) {
			return nil
		}
		took, err := w.glance(ctx)
		if err != nil {
			return err
		}
		for ; due.Before(took) && due.Before(end); due = due.Add(watchEvery) {
			w.late.Record(int64(took.Sub(due)))
		}
	}
}

// glance has the loop look and returns when it did.
func (w *watcher) glance(ctx context.Context) (time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, watchWait)
	defer cancel()
	type seen struct {
		session.Glance
		at time.Time
	}
	s, err := ask(ctx, w.c, w.h, func(t *session.Table) (seen, bool) {
		at := time.Now()
		g, ok := t.Glance(w.h)
		return seen{g, at}, ok
	})
	if err != nil {
		return s.at, err
	}
	w.note(&s.Glance, s.at)
	return s.at, nil
}

func (w *watcher) note(g *session.Glance, at time.Time) {
	w.noteTransit(g.Transit)
	w.w.Looks++
	w.w.WaitSeconds = max(w.w.WaitSeconds, g.Wait)
	q := &w.w.Queue
	q.Max, q.OldestSeconds = max(q.Max, g.Queued), max(q.OldestSeconds, g.Oldest)
	if g.Queued > 0 {
		w.waiting++
	}
	if w.w.Looks > asked { // before, it may be an answer of long ago
		w.behind = max(w.behind, g.Late)
	}
	if g.Walking {
		w.walking++
	}
	if n := uint64(g.Drops - w.drops); n > 0 {
		count(&w.w.DroppedBy, g.Why, n)
		w.w.Dropped, w.drops = w.w.Dropped+n, g.Drops
	}
	if l := &w.w.Loop; !slices.Contains(l.Threads, g.Thread) {
		l.Threads = append(l.Threads, g.Thread)
	}
	if g.TCP == nil {
		return
	}
	if w.w.Socket == nil {
		w.w.Socket = &pushdapi.WatchedSocket{}
	}
	s := w.w.Socket
	s.UnsentMax, s.RTTMax, s.ProbesMax = max(s.UnsentMax, g.TCP.UnsentBytes), max(s.RTTMax, g.TCP.RTTSeconds), max(s.ProbesMax, g.TCP.Probes)
	if g.TCP.UnsentBytes > 0 {
		w.unsent++
	}
	w.silence(at, g.TCP)
}

// noteTransit takes in the messages since the last look.
func (w *watcher) noteTransit(now instrument.Transit) {
	before := w.transit
	if w.transit = now; w.w.Looks == 0 || now.Messages <= before.Messages {
		return
	}
	if w.w.Transit == nil {
		w.w.Transit = &pushdapi.WatchedTransit{}
	}
	t, n, sum := w.w.Transit, now.Messages-before.Messages, (now.Sum - before.Sum).Seconds()
	t.MeanSeconds = (t.MeanSeconds*float64(t.Messages) + sum) / float64(t.Messages+n)
	t.Messages += n
	if oldest := max(now.Max.Seconds(), sum/float64(n)); oldest > t.MaxSeconds { // another watcher may have reset Max
		t.MaxSeconds, t.Delay = oldest, w.c.Delay()
	}
}

// silence finds how long nothing came back. An acknowledgement older than the
// data says nothing, so only what the looks have seen counts.
func (w *watcher) silence(at time.Time, tcp *pushdapi.TCP) {
	switch {
	case tcp.UnackedSegments == 0 && tcp.Probes == 0:
		w.unacked = time.Time{}
		return
	case w.unacked.IsZero():
		w.unacked = at
	}
	s := w.w.Socket
	s.SilentMax = max(s.SilentMax, min(tcp.LastAckAgo, at.Sub(w.unacked).Seconds()))
}

// sum tells what has changed.
func (w *watcher) sum(first, last *edge) {
	o, c := &w.w, &last.conn
	o.Place, o.OverSeconds = pushdapi.Here(), last.at.Sub(first.at).Seconds()
	c.TCPRecent = share(first.conn.TCP, c.TCP, o.OverSeconds)
	c.LateSeconds = max(c.LateSeconds, w.behind)
	o.Conn = *c
	o.UsualIn = usual(first.conn.Rates.In, first.conn.AgeSeconds)
	// The counters of a connection wrap.
	o.Offered = uint64(uint32(c.Totals.Offered) - uint32(first.conn.Totals.Offered))
	o.Delivered = uint64(uint32(c.Totals.Delivered) - uint32(first.conn.Totals.Delivered))
	for reason, n := range c.DroppedBy {
		if before := first.conn.DroppedBy[reason]; n > before {
			if o.Refused == nil {
				o.Refused = map[string]uint64{}
			}
			o.Refused[reason] = n - before
		}
	}
	o.BytesOut = c.Totals.BytesOut - first.conn.Totals.BytesOut
	o.Queue.First, o.Queue.Last = first.conn.Queued, c.Queued
	o.Queue.Max = max(o.Queue.Max, o.Queue.First, o.Queue.Last)
	o.Queue.OldestSeconds = max(o.Queue.OldestSeconds, first.conn.OldestSeconds, c.OldestSeconds)
	o.Queue.Waiting, o.Loop.Walking = w.part(w.waiting), w.part(w.walking)
	w.sumSocket(first, last)
	w.sumLoop(first, last)
	o.Process = last.process.since(&first.process)
	o.Process.StandstillSeconds = last.still - first.still
	o.Process.HandshakeSeconds = (last.shaken - first.shaken).Seconds()
	o.Unreachable, o.Owner = w.c.Unreachable(c.User)
	o.Store = w.c.storeProgress(c.User)
	o.Conn.Cause = why.Cause(o)
}

func (c *Conns) storeProgress(user string) *pushdapi.WatchedStore {
	node := c.Loops.Shared
	if user == "" || node.Store.Inbox == nil || !node.Store.Inbox.Keeps() {
		return nil
	}
	position := node.Store.Inbox.Last()
	if node.Store.Layout != nil {
		layout := node.Store.Layout()
		position = layout.Reader(layout.ShardOf(user)).Last()
	}
	if position == 0 {
		return nil
	}
	return &pushdapi.WatchedStore{Position: position, Follows: node.Store.Inbox.Follows(user)}
}

func count(by *map[string]uint64, r push.DropReason, n uint64) {
	if *by == nil {
		*by = map[string]uint64{}
	}
	(*by)[r.String()] += n
}

// share tells what the sending side waited for between two looks; nil when the
// socket could not be asked.
func share(before, now *pushdapi.TCP, over float64) *pushdapi.TCPShare {
	if before == nil || now == nil || over <= 0 {
		return nil
	}
	part := func(now, before float64) float64 { return min(1, max(0, (now-before)/over)) }
	s := &pushdapi.TCPShare{OverSeconds: over, Busy: part(now.BusySeconds, before.BusySeconds),
		RwndLimited: part(now.RwndLimited, before.RwndLimited), SndbufLimited: part(now.SndbufLimited, before.SndbufLimited)}
	if sent := now.SegmentsOut - before.SegmentsOut; sent > 0 {
		s.Retransmits = float64(now.Retransmits-before.Retransmits) / float64(sent)
	}
	return s
}

func (w *watcher) part(looks int) float64 { return float64(looks) / float64(max(1, w.w.Looks)) }

func (w *watcher) sumSocket(first, last *edge) {
	s, recent, now, before := w.w.Socket, last.conn.TCPRecent, last.conn.TCP, first.conn.TCP
	if s == nil || recent == nil {
		w.w.Socket = nil // half of it would mislead
		return
	}
	s.Busy, s.RwndLimited, s.SndbufLimited = recent.Busy, recent.RwndLimited, recent.SndbufLimited
	s.Segments, s.Resent, s.Needless = now.SegmentsOut-before.SegmentsOut, now.Retransmits-before.Retransmits, now.Needless-before.Needless
	s.Unsent = w.part(w.unsent)
	s.AckedBytes = now.AckedBytes - before.AckedBytes
}

func (w *watcher) sumLoop(first, last *edge) {
	l := &w.w.Loop
	l.Loop, l.Late, l.LateMean = w.h.Loop(), pushdapi.QuantilesOf(&w.late), w.late.Mean()/1e9
	turns := last.turns
	turns.Since(&first.turns)
	l.Turn, l.Turns, l.TurnSeconds = pushdapi.QuantilesOf(&turns), turns.Count(), float64(turns.Sum())/1e9
	for _, tid := range l.Threads {
		t := last.process.threads[tid].since(first.process.threads[tid])
		l.RunSeconds, l.RunQueueSeconds = l.RunSeconds+t.run, l.RunQueueSeconds+t.wait
	}
}

// usualLeast is how much of the past, in seconds, must lie behind the short
// windows for a usual rate.
const usualLeast = 2.0

// usual is a rate as it was before the last seconds: what the window of 100 s
// holds and that of 10 s does not. Each window's rate is per second of the
// weight that it gives to the time since the connection opened.
func usual(r pushdapi.Windows, age float64) float64 {
	weight := func(tau float64) float64 { return -tau * math.Expm1(-age/tau) }
	long, short := weight(100), weight(10)
	if long-short < usualLeast {
		return 0
	}
	return max(0, (r.S100*long-r.S10*short)/(long-short))
}
