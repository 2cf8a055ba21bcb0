package broker

import (
	"context"
	"time"

	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
)

// flightsMax limits the messages of one stream that are under way with an outcome of their own.
const flightsMax = 512

// batchCostMax limits the work that Launch adds to a batch which the budget has admitted for its first message.
const batchCostMax = 256 << 10

// MayLaunch adds a message to the stream's sequence, and reports whether Launch may send it beside the messages that are
// under way. If not, the caller must Collect them first.
func (s *Stream) MayLaunch(m *message.Message) bool {
	p := s.in.p
	return !p.MayOvertake(&s.sequence, m) && len(s.flights) < flightsMax && p.hasSpareReceipts()
}

// Launch adds a message for a caller that needs the outcome of each message. It begins a batch if there is none, so the
// caller must not block until End or Collect. After ErrMoved or ErrBusy, the message was not published. Collect may end
// ErrBusy.
func (s *Stream) Launch(m *message.Message) error {
	own := s.in.p.Receipts.Open()
	if own == nil && len(s.flights) == 0 { // a stream that was opened can always go on with one message at a time
		own = s.in.p.Receipts.OpenReserved()
	}
	if own == nil {
		return ErrBusy
	}
	w := s.in.p.workOf(m)
	budget := s.in.p.budgetsOf(m).of(w, false)
	if budget != s.budget || s.NeedsOwnTurn(m) || s.cost > batchCostMax {
		s.End()
	}
	if !s.begun {
		s.budget, s.cost = budget, w.cost
		if !s.begin(own) {
			own.Close()
			return ErrMoved
		}
	}
	s.in.switchReceipt(own)
	s.in.forwarded.shared = s.sequence.shared
	s.Add(m)
	s.in.switchReceipt(nil)
	own.Charge(&budget.Used, w.cost)
	s.flights = append(s.flights, own)
	return nil
}

// Collect passes on the outcomes of the launched messages, in their order. It waits for all of them together, and longer
// than wait for the store. It holds no slot of publish.concurrency, so each may block. beforeWait precedes every wait.
func (s *Stream) Collect(wait time.Duration, beforeWait func(), each func(receipt.Counts)) {
	s.End()
	p := s.in.p
	began := p.Clock()
	for _, flight := range s.flights {
		counts := flight.Counts()
		if counts.Pending > 0 {
			beforeWait()
			now := p.Clock()
			s.await(flight, wait, time.Duration(now-began))
			s.noteBusy(now)
			counts = flight.Counts()
		}
		flight.Close()
		each(counts)
	}
	clear(s.flights)
	s.flights = s.flights[:0]
}

// await waits for the outcomes of a receipt. spent is the part of the wait that has passed.
func (s *Stream) await(r *receipt.Receipt, wait, spent time.Duration) {
	if r.Counts().Writing > 0 {
		wait = max(wait, s.in.p.storeWait())
	}
	ctx, cancel := context.WithTimeout(context.Background(), wait-spent)
	defer cancel()
	_ = r.Wait(ctx) // the receipt shows what is still pending
}
