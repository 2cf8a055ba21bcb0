package inbox

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// writer sends writes to the store and takes its answers. One goroutine may be held up
// by the connection; publishers never are.
type writer struct {
	b      *Inbox
	queue  chan *flight
	pauses chan *nats.Msg // see pause.go
	free   chan uint32    // places in flying
	bytes  atomic.Int64   // of what is in queue and flying
	prefix string         // of the subjects of answers
	next   atomic.Uint32  // numbers flights
	stuck  atomic.Int64   // ms since 1970 at which the connection was given a write; 0 it has taken it

	mu     sync.Mutex
	flying []*flight

	rates     writeRates
	reminders atomic.Int32 // writes with a reminder that are not reported yet
}

// flight is a write on its way.
type flight struct {
	msg      nats.Msg
	size     int // of the data, without the stamp
	ticket   uint32
	number   uint32 // tells it from who had its place before
	since    time.Time
	remindAt int64 // see store.Write

	flushed chan struct{} // set only for the marker of Flush, which is not sent
}

// bytesMax bounds what is on its way, beside inbox.writes_max.
const bytesMax = 64 << 20

func (w *writer) init(b *Inbox) {
	n := int(b.Knobs.Writes.Get())
	*w = writer{b: b, queue: make(chan *flight, n), free: make(chan uint32, n), prefix: nats.NewInbox() + ".", flying: make([]*flight, n)}
	w.pauses = make(chan *nats.Msg, 16)
	w.rates.began = time.Now()
	for i := range n {
		w.free <- uint32(i)
	}
}

func (w *writer) start(ctx context.Context) error {
	answers, err := w.b.Conn.Subscribe(w.prefix+"*", w.answered)
	if err != nil {
		return err
	}
	_ = answers.SetPendingLimits(-1, -1) // as many as are flying
	pauses, err := w.b.Conn.ChanSubscribe(subjectPauses, w.pauses)
	if err != nil {
		_ = answers.Unsubscribe()
		return err
	}
	w.b.tasks.Go(func() { w.send(ctx); _ = pauses.Unsubscribe() })
	w.b.tasks.Go(func() { w.sweep(ctx); _ = answers.Unsubscribe() })
	return nil
}

func (w *writer) waiting() int64 { return int64(len(w.queue) + cap(w.free) - len(w.free)) }

// Write begins to store a message; Settled tells how it went. It is false when as many
// are on their way as may be: try again.
func (b *Inbox) Write(m *store.Write) bool {
	w := &b.writer
	size := int64(len(m.Data))
	if w.bytes.Load()+size > bytesMax || m.RemindAt != 0 && w.reminders.Load() >= remindersMax {
		return false
	}
	f := &flight{size: len(m.Data), ticket: m.Ticket, since: time.Now(), remindAt: m.RemindAt}
	f.msg.Subject, f.msg.Data = subjectOf(m.Group, m.To), withStamp(m.Data, m.Stamp)
	if len(m.ID) > 0 || m.Until != 0 {
		f.msg.Header = nats.Header{}
	}
	if len(m.ID) > 0 {
		f.msg.Header[nats.MsgIdHdr] = []string{idOf(f.msg.Subject, m.ID)}
	}
	if m.Until != 0 {
		f.msg.Header[headerUntil] = []string{strconv.FormatInt(m.Until, 10)}
	}
	w.bytes.Add(size)
	select {
	case w.queue <- f:
		if w.rates.add(f.since, 1, 0); m.RemindAt != 0 {
			w.reminders.Add(1)
		}
		return true
	default:
		w.bytes.Add(-size)
		return false
	}
}

// Flush returns when all earlier writes are settled, or ctx is done. Later writes wait meanwhile.
func (b *Inbox) Flush(ctx context.Context) {
	marker := &flight{flushed: make(chan struct{})}
	select {
	case b.writer.queue <- marker:
	case <-ctx.Done():
	}
	select {
	case <-marker.flushed:
	case <-ctx.Done():
	}
}

func (w *writer) awaitLanded(ctx context.Context) {
	for len(w.free) < cap(w.free) && ctx.Err() == nil {
		sleep(ctx, time.Millisecond)
	}
}

// send gives writes to the connection.
func (w *writer) send(ctx context.Context) {
	for {
		var f *flight
		var place uint32
		select {
		case f = <-w.queue:
		case m := <-w.pauses:
			if m.Subject == subjectPause {
				w.pause(ctx, m)
			}
			continue
		case <-ctx.Done():
			return
		}
		if f.flushed != nil {
			w.awaitLanded(ctx)
			close(f.flushed)
			continue
		}
		select {
		case place = <-w.free:
		case <-ctx.Done():
			w.settle(f, store.WriteResult{Err: store.ErrUnavailable})
			return
		}
		f.number = w.next.Add(1)
		f.msg.Reply = w.prefix + strconv.FormatUint(uint64(place)<<32|uint64(f.number), 36)
		w.mu.Lock()
		w.flying[place] = f
		w.mu.Unlock()
		for !w.b.ready.Load() && !w.late(f, time.Now()) && ctx.Err() == nil {
			sleep(ctx, readyPoll)
		}
		now := time.Now()
		w.stuck.Store(now.UnixMilli())
		if !w.b.ready.Load() || w.late(f, now) {
			w.land(place, f.number, store.WriteResult{Err: store.ErrUnavailable})
		} else if err := w.b.Conn.PublishMsg(&f.msg); errors.Is(err, nats.ErrMaxPayload) {
			w.land(place, f.number, store.WriteResult{Err: errTooLarge})
		} else if err != nil {
			w.land(place, f.number, store.WriteResult{Err: store.ErrUnavailable})
		}
		w.stuck.Store(0)
	}
}

// errTooLarge refuses one message and says nothing about the store's health.
var errTooLarge = fmt.Errorf("%w: the message exceeds max_payload of the NATS server", store.ErrUnavailable)

// readyPoll is how often a write looks for a store that is not there yet.
const readyPoll = 5 * time.Millisecond

func (w *writer) late(f *flight, now time.Time) bool {
	return now.Sub(f.since) > w.b.Knobs.Timeout.Get()
}

// land ends the flight in a place, if it is the one with that number.
func (w *writer) land(place, number uint32, o store.WriteResult) {
	w.mu.Lock()
	if int(place) >= len(w.flying) || w.flying[place] == nil || w.flying[place].number != number {
		w.mu.Unlock()
		return
	}
	f := w.flying[place]
	w.flying[place] = nil
	w.mu.Unlock()
	w.free <- place
	w.settle(f, o)
}

func (w *writer) settle(f *flight, o store.WriteResult) {
	if f.remindAt != 0 {
		go w.remind(f, o) // ended by inbox.timeout
		return
	}
	w.report(f, o)
}

func (w *writer) report(f *flight, o store.WriteResult) {
	if f.flushed != nil { // given up, like all writes before it
		close(f.flushed)
		return
	}
	w.bytes.Add(-int64(f.size))
	w.rates.add(time.Now(), 0, 1)
	if o.Err != errTooLarge {
		w.b.health.wrote(o.Err == nil)
		w.b.health.writes.record(f.since, time.Now())
	}
	switch {
	case o.Err != nil:
		w.b.count.refused.Add(1)
	case o.Duplicate:
		w.b.count.duplicates.Add(1)
	default:
		w.b.count.stored.Add(1)
	}
	if w.b.Wrote != nil {
		w.b.Wrote(f.msg.Data[:f.size], o)
	}
	w.b.Settled(f.ticket, o)
}

// answered reads what the store says of a write.
func (w *writer) answered(m *nats.Msg) {
	name, err := strconv.ParseUint(strings.TrimPrefix(m.Subject, w.prefix), 36, 64)
	switch place, number := uint32(name>>32), uint32(name); {
	case err != nil:
	case bytes.Contains(m.Data, []byte(idInFlight)):
		time.AfterFunc(resendAfter, func() { w.resend(place, number) })
	default:
		w.land(place, number, readAnswer(m.Data))
	}
}

// idInFlight is in the response of a replicated store while an earlier write with the same ID awaits its commit.
// The same write succeeds as a duplicate a moment later.
const (
	idInFlight  = `"err_code":10158`
	resendAfter = 10 * time.Millisecond
)

// resend repeats a write that has not timed out.
func (w *writer) resend(place, number uint32) {
	var f *flight
	w.mu.Lock()
	if int(place) < len(w.flying) {
		f = w.flying[place]
	}
	w.mu.Unlock()
	if f != nil && f.number == number && w.b.Conn.PublishMsg(&f.msg) != nil {
		w.land(place, number, store.WriteResult{Err: store.ErrUnavailable})
	}
}

// readAnswer reads {"stream":"PUSH","seq":12,"duplicate":true}; all else is no yes.
func readAnswer(b []byte) (o store.WriteResult) {
	_, rest, ok := bytes.Cut(b, []byte(`"seq":`))
	end := bytes.IndexAny(rest, ",} ")
	if ok && end > 0 && !bytes.Contains(b, []byte(`"error":`)) {
		o.Seq, _ = strconv.ParseUint(string(rest[:end]), 10, 64)
	}
	if o.Seq == 0 {
		return store.WriteResult{Err: store.ErrUnavailable}
	}
	o.Duplicate = bytes.Contains(b, []byte(`"duplicate":`)) // left out if it is none
	return o
}

// sweep gives up what has no answer in time, and in the end all.
func (w *writer) sweep(ctx context.Context) {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
		now := time.Now()
		for place := range w.flying {
			w.mu.Lock()
			f := w.flying[place]
			w.mu.Unlock()
			if f != nil && (ctx.Err() != nil || w.late(f, now)) {
				w.land(uint32(place), f.number, store.WriteResult{Err: store.ErrUnavailable})
			}
		}
		if stuck := w.stuck.Load(); ctx.Err() != nil || stuck != 0 && now.Sub(time.UnixMilli(stuck)) > w.b.Knobs.Timeout.Get() {
			w.giveUp()
		}
	}
}

// giveUp settles what waits behind a connection that takes nothing.
func (w *writer) giveUp() {
	for {
		select {
		case f := <-w.queue:
			w.settle(f, store.WriteResult{Err: store.ErrUnavailable})
		default:
			return
		}
	}
}
