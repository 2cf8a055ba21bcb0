package broker

import (
	"bytes"
	"context"
	"net"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/overload"
)

// Stream publishes many messages in batches, and collects all outcomes in one receipt. Each batch is a Begin, any
// number of Add, and an End. A Stream belongs to one goroutine and does not allocate per message.
type Stream struct {
	// Receipt has the outcomes of all messages so far, except for those of Launch.
	Receipt *receipt.Receipt
	// Upload is described at Options.
	Upload time.Duration

	in        *intake
	conn      net.Conn   // guarded by the broker's mutex; nil before Track
	busy      decay.Rate // ns in batches and in Collect; guarded by the broker's mutex
	begun     bool       // the stream holds a slot of publish.concurrency
	unmetered int        // messages of this batch; counting each would lock the meter for every message

	budget   *overload.Budget // for the message that the last batch began with; nil before the first batch
	cost     int64            // of the last batch; see workOf
	charged  *overload.Budget // which has admitted this batch; or nil
	estimate int64            // the cost with which it was admitted
	ctx      context.Context  // done when the stream is interrupted
	cancel   context.CancelFunc

	sequence Sequence           // of the launched messages
	flights  []*receipt.Receipt // of the launched messages that were not collected
}

// OpenStream returns a Stream, which must be closed. If the caller does not wait for each outcome, lazy lets other
// nodes delay their reports to combine them. The error is ErrDraining, ErrStreams or ErrBusy.
func (p *Broker) OpenStream(c Caller, lazy bool) (*Stream, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.draining.Load() || p.cutOff.Load() {
		return nil, ErrDraining
	}
	if int64(len(p.streams)) >= p.Knobs.Streams.Get() {
		return nil, ErrStreams
	}
	s := &Stream{Receipt: p.Receipts.Open()}
	if s.Receipt == nil {
		return nil, ErrBusy
	}
	s.in = p.pool.Get().(*intake)
	s.in.setCaller(c)
	s.in.forwarded.patient, s.in.sole = lazy, false
	s.ctx, s.cancel = context.WithCancel(context.Background())
	p.streams[s] = struct{}{}
	p.running.Add(1)
	return s, nil
}

// CountRequest says that the stream's messages are the lines of one request body.
func (s *Stream) CountRequest(body []byte) {
	s.in.p.requests.Add(1)
	if s.in.mirrors() {
		lines := 1 + bytes.Count(bytes.TrimSpace(body), []byte{'\n'})
		s.in.source.arrival = teewire.Arrival{Messages: uint32(lines), Batch: true}
	}
}

// Track names the connection from which the stream's messages are read. Drain and Leave interrupt its reads with
// a deadline, and the broker's Close closes it after a timeout.
func (s *Stream) Track(c net.Conn) {
	p := s.in.p
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.conn = c; p.draining.Load() {
		s.interrupt()
	}
}

func (s *Stream) interrupt() {
	s.cancel()
	if s.conn != nil {
		_ = s.conn.SetReadDeadline(time.Unix(1, 0))
	}
}

// Begin starts a batch, and waits for its application's budget and a slot of publish.concurrency. The caller must
// not block until End. If the successor process has taken over, Begin returns false and nothing may be added.
func (s *Stream) Begin() bool { return s.begin(s.Receipt) }

func (s *Stream) begin(outcomes *receipt.Receipt) bool {
	p := s.in.p
	s.in.begin(p.Clock(), outcomes) // before waiting, which is part of the latency
	s.in.upload = s.Upload
	// The batch is not parsed yet, so the last batch serves as an estimate.
	if s.budget != nil && s.budget.Wait(s.ctx, s.cost) == nil {
		s.charged, s.estimate = s.budget, s.cost
	}
	p.acquire()
	if s.begun = !p.moved.Load(); !s.begun {
		s.release()
	}
	return s.begun
}

// NeedsOwnTurn reports whether a message has so many receivers that the estimate of Begin does not cover it. The
// caller must then End the batch, and call BeginWith.
func (s *Stream) NeedsOwnTurn(m *message.Message) bool {
	const manyReceivers = 128
	return m.Weight() >= manyReceivers || m.Weight() > 1 && stores(m)
}

// BeginWith is Begin for a batch whose first message is known.
func (s *Stream) BeginWith(m *message.Message) bool {
	s.estimateFor(m)
	return s.Begin()
}

func (s *Stream) estimateFor(m *message.Message) {
	w := s.in.p.workOf(m)
	s.budget, s.cost = s.in.p.budgetsOf(m).of(w, false), w.cost
}

func (s *Stream) release() {
	if s.charged != nil {
		s.charged.Used.Add(-s.estimate)
		s.charged = nil
	}
	s.in.p.release()
}

// Add routes a message that has passed Check and Admit. The caller may reuse it afterwards.
func (s *Stream) Add(m *message.Message) {
	w := s.in.p.workOf(m)
	if s.in.tally.Lines == 0 {
		s.budget, s.cost = s.in.p.budgetsOf(m).of(w, false), 0
	}
	s.cost += w.cost
	s.unmetered += m.Weight()
	meterGroups(s.in.meter, m)
	s.in.tally.Lines++
	s.in.p.countAccepted(m)
	s.in.add(m)
}

// Reject counts an entry of the stream that was refused. oversize says that the reason was its size.
func (s *Stream) Reject(oversize bool) {
	if s.in.p.countInvalid(oversize, 1); oversize {
		s.Receipt.Count(push.DropOversize, 1)
	}
}

// End posts the batch, frees its slot, and returns how many messages were added. It does nothing after a failed Begin.
func (s *Stream) End() (added uint64) {
	if !s.begun {
		return 0
	}
	in := s.in
	defer s.release()
	in.meter.Published(in.source.token, s.unmetered)
	s.begun, s.unmetered = false, 0
	if added = in.tally.Lines; added > 0 {
		in.post(false)
		if in.receipt != nil { // Launch charges each message's own receipt
			in.receipt.Charge(&s.budget.Used, s.cost)
		}
	}
	s.noteBusy(in.at)
	return added
}

// Finish waits for the last outcomes. It waits longer than wait if the store has not confirmed a message yet.
func (s *Stream) Finish(wait time.Duration) {
	if s.Receipt.Pending() > 0 {
		s.await(s.Receipt, wait, 0)
	}
}

func (s *Stream) noteBusy(since int64) {
	p := s.in.p
	now := p.Clock()
	p.mu.Lock()
	defer p.mu.Unlock()
	s.busy.Spread(reactor.MS(now), uint64(now-since))
}

// Close closes the stream and its receipt. It must be called once.
func (s *Stream) Close() {
	p := s.in.p
	s.cancel()
	s.Receipt.Close()
	p.mu.Lock()
	delete(p.streams, s)
	p.mu.Unlock()
	s.in.forwarded.patient = false
	p.pool.Put(s.in)
	p.running.Done()
}

func (p *Broker) interruptStreams() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for s := range p.streams {
		s.interrupt()
	}
}

// Close drains and waits until all streams are closed. When ctx is done it closes their connections.
func (p *Broker) Close(ctx context.Context) error {
	p.Drain()
	done := make(chan struct{})
	go func() { p.running.Wait(); close(done) }() // ends with the streams, which are cut off below
	select {
	case <-done:
		return nil
	case <-ctx.Done():
	}
	p.mu.Lock()
	for s := range p.streams {
		if s.conn != nil {
			_ = s.conn.Close()
		}
	}
	p.mu.Unlock()
	<-done
	return ctx.Err()
}
