package testrights

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// This file has the calls of a story that stream answers. The text so far is a message that stays under way while its
// answer is open, so a user who gains the group meanwhile may get it. The finished text is a second message.

// sendChunk returns the code of a final refusal, or "".
func (s *story) sendChunk(m *message, chunk pushdapi.Send) (refused string, confirmed bool) {
	chunk.Group, chunk.ID, chunk.From, chunk.Append = m.group, m.id, m.from, true
	confirmed = true
	s.retry(func(ctx context.Context, n Node) error {
		r, err := n.API.Send(ctx, chunk)
		s.log("%s responds: %+v %v", n.Name, r, err)
		confirmed = confirmed && err == nil && r.Pending == 0 && len(r.Dropped) == 0
		if refusal, ok := errors.AsType[*pushdapi.Error](err); ok && refusal.Status == http.StatusConflict {
			refused = refusal.Code
			return nil
		}
		return err
	})
	return refused, confirmed
}

func (s *story) forgive(m *message) {
	s.forEach(func(p *phone) {
		maps.DeleteFunc(p.debts, func(owed *message, _ *debt) bool { return owed == m })
	})
}

// streamAnswer ends the open answer of a group, or begins one.
func (s *story) streamAnswer(group string) {
	if s.run.LastRelease {
		return
	}
	if i := slices.IndexFunc(s.openAnswers, func(m *message) bool { return m.group == group }); i >= 0 {
		soFar := s.openAnswers[i]
		s.openAnswers = slices.Delete(s.openAnswers, i, i+1)
		s.finishAnswer(soFar)
		return
	}
	m := &message{name: s.nextName(), group: group, from: pick(s.random, []string{"", s.accounts[0].name, s.accounts[1].name}), doubtful: true}
	m.id, m.first = m.name, m
	s.step(func() {
		s.publish(m)
		s.forgive(m)
	}, "begin the answer %s from %q", describe(m), m.from)
	if refused, _ := s.sendChunk(m, pushdapi.Send{Chunk: 1, Data: strconv.AppendQuote(nil, m.name)}); refused != "" {
		s.fail("the answer %s cannot begin: %s", m.name, refused)
	}
	s.openAnswers = append(s.openAnswers, m)
}

func (s *story) finishAnswer(soFar *message) {
	m := &message{name: soFar.name + ".", id: soFar.id, group: soFar.group, from: soFar.from, deletedAt: soFar.deletedAt}
	m.first = m
	s.step(func() { s.publish(m) }, "finish the answer %s", describe(soFar))
	hadFault := s.run.hasFault()
	refused, confirmed := s.sendChunk(m, pushdapi.Send{Chunk: 2, Done: true, Data: []byte(`"."`)})
	s.step(func() {
		m.underWay, m.doubtful = !confirmed || s.run.hasFault(), !confirmed
		soFar.doubtful = !confirmed
		if !confirmed {
			s.forgive(m)
		}
		if refused == "" && soFar.deletedAt != 0 && !hadFault {
			s.fail("leak: the answer %s can be finished, although it was deleted", soFar.name)
		}
	}, "")
}
