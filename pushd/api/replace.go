package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// replace edits a stored message. Like a message that the store has not confirmed, an edit that must be repeated has the
// drop reason store. The error is a refusal that has changed nothing.
func (p *Server) replace(ctx context.Context, m *message.Message) (counts receipt.Counts, refusal error) {
	seq, err := uint64(0), store.ErrUnavailable
	if p.hasRevocations(ctx) {
		seq, err = p.Eraser.Replace(ctx, m)
	}
	switch err.(type) {
	case nil:
		return receipt.Counts{Stored: 1, InStore: 1, Seq: seq}, nil
	case *pushdapi.Error, *message.Error:
		return counts, err
	}
	if errors.Is(err, revocation.ErrFull) {
		return counts, &pushdapi.Error{Status: http.StatusServiceUnavailable, Code: push.DropMemory.String(), Message: err.Error()}
	}
	counts.Dropped[push.DropStore] = 1
	return counts, nil
}

// sendReplace responds to a request with one edit.
func (p *Server) sendReplace(ctx context.Context, w http.ResponseWriter, m *message.Message) {
	switch counts, refusal := p.replace(ctx, m); {
	case refusal != nil:
		p.refuseMessage(w, refusal)
	case counts.Stored == 0:
		answerSend(ctx, w, counts, broker.ErrNotStored)
	default:
		answerSend(ctx, w, counts, nil)
	}
}

// replace handles a line with an edit. It first waits for the earlier lines, which may have the message.
func (s *stream) replace(number uint64, m *message.Message) {
	if s.results.each {
		s.collect()
		s.results.beforeWait()
	} else {
		s.endBatch()
		s.out.Finish(0)
		defer s.out.Begin() // after an upgrade, endLine adds no further line
	}
	counts, refusal := s.p.replace(context.Background(), m)
	switch {
	case refusal != nil:
		s.refuse(number, refusal)
	case s.results.each:
		s.results.line(pushdapi.PublishResult{Line: number, ID: string(m.ID.Val)}, counts, nil)
	default:
		s.out.Receipt.Count(receipt.Stored, uint32(counts.Stored))
		s.out.Receipt.Count(push.DropStore, uint32(counts.NotStored()))
		s.results.add(1)
	}
}
