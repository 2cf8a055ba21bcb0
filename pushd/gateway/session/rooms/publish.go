package rooms

import (
	"fmt"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// rates counts the messages that connections have published in the current second of the clock.
type rates struct {
	second    uint32
	published map[push.Handle]int64
}

// Publish sends a client's message to a group, in the name of from. The caller has checked the client's rights.
func (s *Set) Publish(slot uint32, from string, cmd *protocol.Command) (code string, err error) {
	if second := s.conns.NowMS / 1000; second != s.second || s.published == nil {
		s.second, s.published = second, map[push.Handle]int64{}
	}
	h, limit := s.conns.Handle(slot), s.node.RouterKnobs.ClientRate.Get()
	if s.published[h] >= limit {
		return "rate", fmt.Errorf("this connection exceeded its limit of %d published messages per second (client_publish.rate_max); publish more slowly", limit)
	}
	m := message.Message{Group: message.NewText(cmd.Group), Event: message.NewText(cmd.Event), From: message.NewText(from)}
	if !cmd.Echo {
		m.Except = message.NewText(push.ConnID{Epoch: s.node.Epoch, Handle: h}.String())
	}
	if len(cmd.Event) > push.IDMax {
		return "bad_field", fmt.Errorf("the event name is longer than %d bytes; use a shorter name", push.IDMax)
	}
	if err := m.SetData(cmd.Data); err != nil {
		return "bad_json", err
	}
	s.published[h]++
	return s.backend.FromClient(h, &m)
}
