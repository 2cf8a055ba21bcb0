package api

import (
	"context"
	"net/http"

	"github.com/pushfleet/pushfleet/pushd/api/httpconn"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// acceptChunk checks the chunk of a request against its answer, or writes a refusal and returns false.
func (p *Server) acceptChunk(ctx context.Context, w http.ResponseWriter, m *message.Message) bool {
	err := p.broker.CheckChunk(ctx, m, func() {
		if direct, ok := w.(*httpconn.Response); ok {
			direct.FinishDeferred()
		}
	})
	if err != nil {
		p.refuseMessage(w, err)
	}
	return err == nil
}

// acceptChunk checks the chunk of a line against its answer, and reports whether the line is to be published.
func (s *stream) acceptChunk(number uint64, m *message.Message) bool {
	paused := false
	err := s.p.broker.CheckChunk(context.Background(), m, func() {
		if s.results.each {
			s.out.End()
			s.results.beforeWait()
			return
		}
		s.endBatch()
		paused = true
	})
	if paused && !s.out.Begin() {
		return false // the node was upgraded, so this line gets no result
	}
	if err != nil {
		s.refuse(number, err)
	}
	return err == nil
}
