package msglog

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// remindersMax limits the writes in progress that have a reminder.
const remindersMax = 1024

// WriterConfig is the input of NewWriter. All functions are required, and must not wait.
type WriterConfig struct {
	// Ready reports whether the streams are open. Writes wait for that.
	Ready func() bool
	// Wrote gets the data and result of each write, before Settled does.
	Wrote   func(data []byte, result store.WriteResult)
	Settled func(ticket uint32, result store.WriteResult)
	// Remind stores a reminder, and calls done within inbox.timeout.
	Remind func(r store.Reminder, done func(error))
	// Peers returns the other nodes that write to the shard.
	Peers func() (storeNodes, gateways []string)
	// Gateway is set on a node without a replica, which can move to another NATS server.
	Gateway bool
}

// Writer appends messages to the log. A slow connection blocks only its own goroutine, and never a publisher.
// Its methods may be called from any goroutine.
type Writer struct {
	client *streams.Client
	config WriterConfig
	prefix string // of the reply subjects

	queue        chan *pendingWrite
	pauses       chan *nats.Msg // see pause.go
	began        chan struct{}  // tells expire that a write is in flight
	free         chan uint32    // slots of inFlight
	bytes        atomic.Int64   // of the writes in queue and inFlight
	reminders    atomic.Int32   // writes with a reminder that are not reported yet
	next         atomic.Uint32  // numbers the writes
	sendingSince atomic.Int64   // when the current call of the connection began, in ms since 1970; or 0

	mu       sync.Mutex
	inFlight []*pendingWrite

	pacer pacer
	stats writeStats
}

// pendingWrite is a write without a result yet.
type pendingWrite struct {
	msg      nats.Msg
	size     int // of the data, without the stamp
	ticket   uint32
	number   uint32 // distinguishes it from earlier writes in its slot
	since    time.Time
	remindAt int64                   // see store.Write
	done     func(store.WriteResult) // likewise

	flushed chan struct{} // set only for the marker of Flush, which is not sent
}

// NewWriter returns a Writer that sends nothing before Start.
func NewWriter(client *streams.Client, config WriterConfig) *Writer {
	n := int(client.Knobs.Writes.Get())
	w := &Writer{client: client, config: config, prefix: nats.NewInbox() + ".", queue: make(chan *pendingWrite, n),
		pauses: make(chan *nats.Msg, 16), began: make(chan struct{}, 1), free: make(chan uint32, n), inFlight: make([]*pendingWrite, n)}
	w.pacer.heap = runtimeHeap
	w.stats.rates.began = time.Now()
	for i := range n {
		w.free <- uint32(i)
	}
	return w
}

// Start adds the Writer's goroutines to tasks. They end with ctx.
func (w *Writer) Start(ctx context.Context, tasks *sync.WaitGroup) error {
	responses, err := w.client.Subscribe(w.prefix+"*", w.handleResponse)
	if err != nil {
		return err
	}
	_ = responses.SetPendingLimits(-1, -1) // inbox.writes_max limits them
	pauses, err := w.client.Conn.ChanSubscribe(subjectPauses, w.pauses)
	if err != nil {
		responses.Close()
		return err
	}
	tasks.Go(func() {
		w.send(ctx)
		_ = pauses.Unsubscribe()
	})
	tasks.Go(func() {
		w.expire(ctx)
		responses.Close()
	})
	return nil
}

func (w *Writer) waiting() int64 { return int64(len(w.queue) + cap(w.free) - len(w.free)) }

// Write implements store.Writer.
func (w *Writer) Write(m *store.Write) bool {
	size := int64(len(m.Data))
	if used := w.bytes.Load(); used > 0 && used+size > w.client.Knobs.WriteBytes.Get() {
		return false
	}
	if m.RemindAt != 0 && w.reminders.Load() >= remindersMax {
		return false
	}
	now := time.Now()
	if !w.pacer.admit(now, size) {
		return false
	}
	p := &pendingWrite{size: len(m.Data), ticket: m.Ticket, since: now, remindAt: m.RemindAt, done: m.Done}
	p.msg.Subject, p.msg.Data = streams.SubjectOf(store.KindOf(m.Data), m.Group, m.To), streams.WithStamp(m.Data, m.Stamp)
	if len(m.ID) > 0 || m.Until != 0 {
		p.msg.Header = nats.Header{}
	}
	if len(m.ID) > 0 {
		p.msg.Header[nats.MsgIdHdr] = []string{idOf(p.msg.Subject, m.ID)}
	}
	if m.Until != 0 {
		p.msg.Header[streams.HeaderUntil] = []string{strconv.FormatInt(m.Until, 10)}
	}
	w.bytes.Add(size)
	select {
	case w.queue <- p:
		w.stats.rates.add(p.since, 1, 0)
		if m.RemindAt != 0 {
			w.reminders.Add(1)
		}
		return true
	default:
		w.bytes.Add(-size)
		return false
	}
}

// Flush returns when all earlier writes are settled, or ctx is done. Later writes wait meanwhile.
func (w *Writer) Flush(ctx context.Context) {
	marker := &pendingWrite{flushed: make(chan struct{})}
	select {
	case w.queue <- marker:
	case <-ctx.Done():
	}
	select {
	case <-marker.flushed:
	case <-ctx.Done():
	}
}

func (w *Writer) awaitIdle(ctx context.Context) {
	for len(w.free) < cap(w.free) && ctx.Err() == nil {
		streams.Sleep(ctx, time.Millisecond)
	}
}

// send gives writes to the connection.
func (w *Writer) send(ctx context.Context) {
	for {
		var p *pendingWrite
		var slot uint32
		select {
		case p = <-w.queue:
		case m := <-w.pauses:
			if m.Subject == subjectPause {
				w.pause(ctx, m)
			}
			continue
		case <-ctx.Done():
			return
		}
		if p.flushed != nil {
			w.awaitIdle(ctx)
			close(p.flushed)
			continue
		}
		select {
		case slot = <-w.free:
		case <-ctx.Done():
			w.settle(p, store.WriteResult{Err: store.ErrUnavailable})
			return
		}
		p.number = w.next.Add(1)
		p.msg.Reply = w.prefix + strconv.FormatUint(uint64(slot)<<32|uint64(p.number), 36)
		w.mu.Lock()
		w.inFlight[slot] = p
		w.mu.Unlock()
		select {
		case w.began <- struct{}{}:
		default:
		}
		for !w.config.Ready() && !w.timedOut(p, time.Now()) && ctx.Err() == nil {
			streams.Sleep(ctx, streams.ReadyPoll)
		}
		now := time.Now()
		w.sendingSince.Store(now.UnixMilli())
		if !w.config.Ready() || w.timedOut(p, now) {
			w.finish(slot, p.number, store.WriteResult{Err: store.ErrUnavailable})
		} else if err := w.client.Conn.PublishMsg(&p.msg); errors.Is(err, nats.ErrMaxPayload) {
			w.finish(slot, p.number, store.WriteResult{Err: errTooLarge})
		} else if err != nil {
			w.finish(slot, p.number, store.WriteResult{Err: store.ErrUnavailable})
		}
		w.sendingSince.Store(0)
	}
}

// errTooLarge refuses one message and says nothing about the store's health.
var errTooLarge = fmt.Errorf("%w: the message exceeds max_payload of the NATS server", store.ErrUnavailable)

func (w *Writer) timedOut(p *pendingWrite, now time.Time) bool {
	return now.Sub(p.since) > w.client.Knobs.Timeout.Get()
}

// finish settles the write in a slot, if it still has that number.
func (w *Writer) finish(slot, number uint32, result store.WriteResult) {
	w.mu.Lock()
	if int(slot) >= len(w.inFlight) || w.inFlight[slot] == nil || w.inFlight[slot].number != number {
		w.mu.Unlock()
		return
	}
	p := w.inFlight[slot]
	w.inFlight[slot] = nil
	w.mu.Unlock()
	w.free <- slot
	w.settle(p, result)
}

// settle stores a write's reminder, and then reports the result. A duplicate stores its reminder too, because the
// first attempt may have failed between the two writes.
func (w *Writer) settle(p *pendingWrite, result store.WriteResult) {
	if p.remindAt == 0 || result.Err != nil {
		w.report(p, result)
		return
	}
	// The acknowledgement expires too, so the check must not wait until long after the message has expired.
	due := min(p.remindAt, p.since.Add(w.client.Knobs.Age.Get()).UnixMilli())
	w.config.Remind(store.NewReminder(result.Seq, due, p.msg.Data[:p.size]), func(err error) {
		if err != nil {
			w.report(p, store.WriteResult{Err: errors.Join(store.ErrUnavailable, err)})
			return
		}
		w.report(p, result)
	})
}

func (w *Writer) report(p *pendingWrite, result store.WriteResult) {
	if p.flushed != nil { // given up, like all writes before it
		close(p.flushed)
		return
	}
	w.bytes.Add(-int64(p.size))
	if p.remindAt != 0 {
		w.reminders.Add(-1)
	}
	w.stats.record(p.since, time.Now(), result)
	if p.done != nil {
		p.done(result)
		return
	}
	w.config.Wrote(p.msg.Data[:p.size], result)
	w.config.Settled(p.ticket, result)
}

// handleResponse receives the store's response to a write.
func (w *Writer) handleResponse(m *nats.Msg) {
	name, err := strconv.ParseUint(strings.TrimPrefix(m.Subject, w.prefix), 36, 64)
	switch slot, number := uint32(name>>32), uint32(name); {
	case err != nil:
	case bytes.Contains(m.Data, []byte(idInFlight)):
		time.AfterFunc(streams.ResendDelay, func() { w.resend(slot, number) })
	default:
		w.finish(slot, number, streams.ParseWriteResult(m.Data))
	}
}

// idInFlight is in the response of a replicated store while an earlier write with the same ID awaits its commit.
// The same write succeeds as a duplicate a moment later.
const idInFlight = `"err_code":10158`

// resend repeats a write that has not timed out.
func (w *Writer) resend(slot, number uint32) {
	var p *pendingWrite
	w.mu.Lock()
	if int(slot) < len(w.inFlight) {
		p = w.inFlight[slot]
	}
	w.mu.Unlock()
	if p != nil && p.number == number && w.client.Conn.PublishMsg(&p.msg) != nil {
		w.finish(slot, number, store.WriteResult{Err: store.ErrUnavailable})
	}
}

// expire fails the writes that have timed out, and all writes once ctx is done.
func (w *Writer) expire(ctx context.Context) {
	for ctx.Err() == nil {
		if w.waiting() == 0 && w.sendingSince.Load() == 0 { // an idle node must not wake for this
			select {
			case <-ctx.Done():
			case <-w.began:
			}
		}
		streams.Sleep(ctx, 100*time.Millisecond)
		now := time.Now()
		for slot := range w.inFlight {
			w.mu.Lock()
			p := w.inFlight[slot]
			w.mu.Unlock()
			if p != nil && (ctx.Err() != nil || w.timedOut(p, now)) {
				w.finish(uint32(slot), p.number, store.WriteResult{Err: store.ErrUnavailable})
			}
		}
		if sendingSince := w.sendingSince.Load(); ctx.Err() != nil || sendingSince != 0 && now.Sub(time.UnixMilli(sendingSince)) > w.client.Knobs.Timeout.Get() {
			w.failQueued()
		}
	}
}

// failQueued fails the writes that have not been sent.
func (w *Writer) failQueued() {
	for {
		select {
		case p := <-w.queue:
			w.settle(p, store.WriteResult{Err: store.ErrUnavailable})
		default:
			return
		}
	}
}

// idOf returns the ID by which JetStream detects duplicates. A publisher may use one ID for several receivers.
func idOf(subject string, id []byte) string {
	sum := sha256.Sum256(append(append([]byte(subject), 0), id...))
	return base64.RawURLEncoding.EncodeToString(sum[:15])
}
