package users

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"syscall"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/swarm"
)

// Fleet is the Gateway of pushd nodes. On every transport, its clients send the same query as the JavaScript library.
type Fleet struct {
	APIs      []*pushdapi.Client
	Listeners []netip.AddrPort // of the same nodes
	Sign      func(claims map[string]any) (string, error)
}

// Nodes implements Gateway.
func (f *Fleet) Nodes() int { return len(f.APIs) }

// Ready implements Gateway. A node that is merely slow stays ready.
func (f *Fleet) Ready(ctx context.Context, node int) bool {
	drain, err := f.APIs[node].Draining(ctx)
	return drain.State != pushdapi.DrainAll && !errors.Is(err, syscall.ECONNREFUSED)
}

// Publish implements Gateway.
func (f *Fleet) Publish(ctx context.Context, node int, batch []Message) error {
	var lines []byte
	for _, m := range batch {
		field, target, class := "user", m.User, ""
		if m.Group != "" {
			field, target = "group", m.Group
		}
		if m.Stored {
			class = `"class":"stored",`
		}
		lines = fmt.Appendf(lines, `{%q:%q,"id":%q,%s"data":%s}`+"\n", field, target, m.ID, class, m.Data)
	}
	result, err := f.APIs[node].PublishBatch(ctx, lines)
	delete(result.Dropped, push.DropDuplicate.String())
	switch {
	case err != nil:
		return err
	case result.Error != "":
		return errors.New(result.Error)
	case result.Pending > 0:
		return errors.New("results are pending")
	}
	for reason := range result.Dropped {
		return errors.New("dropped: " + reason)
	}
	return nil
}

// Token implements Gateway.
func (f *Fleet) Token(user string, groups []string) (string, error) {
	return f.Sign(map[string]any{"sub": user, "groups": groups})
}

// Login implements Gateway.
func (f *Fleet) Login(node int, s *Session) (swarm.Request, []byte) {
	query := "resume=1&ping=text&last=" + url.QueryEscape(s.Position)
	if len(s.Positions) == 0 {
		s.SetPosition("", "") // asks for the positions of broadcasts and of the token's groups
	}
	for _, p := range s.Positions {
		if p.Group == "" || p.Position != "" {
			query += "&gpos=" + url.QueryEscape(p.Group+"@"+p.Position)
		}
	}
	return swarm.Request{Target: f.Listeners[node], Proto: s.Proto, Token: s.Token, Query: query, Browser: true}, nil
}

// Read implements Gateway.
func (f *Fleet) Read(s *Session, text []byte) (e Event) {
	if string(text) == `{"type":"ping"}` {
		return e
	}
	var frame struct {
		Type, Code, Pos, Group string
		GPos                   *string
		RetryMS                int64 `json:"retry_ms"`
		Data                   Payload
	}
	if json.Unmarshal(text, &frame) != nil {
		return e
	}
	if frame.Pos != "" {
		s.Position = frame.Pos
	}
	if frame.GPos != nil {
		s.SetPosition(frame.Group, *frame.GPos)
	}
	e = Event{LoggedIn: frame.Type == "hello", Gap: frame.Type == "gap", Refusal: frame.Code, Retry: time.Duration(frame.RetryMS) * time.Millisecond}
	if frame.Type == "" {
		e.Messages = []Payload{frame.Data}
	}
	return e
}

// Ack implements Gateway.
func (f *Fleet) Ack(s *Session) []byte {
	if s.Proto != push.ProtoWS { // the next request acknowledges
		return nil
	}
	return fmt.Appendf(nil, `{"type":"ack","pos":%q}`, s.Position)
}
