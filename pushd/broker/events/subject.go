package events

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/nats-io/nats.go"
)

// GoodURL tells whether events can be sent there.
func GoodURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && u.Host != "" && (u.Scheme == "http" || u.Scheme == "https" || isSubject(u) && len(u.Path) > 1 && !strings.ContainsAny(u.Path, " \t\r\n*>"))
}

func isSubject(u *url.URL) bool { return u.Scheme == "nats" || u.Scheme == "tls" }

// subject carries requests to a subject of a NATS, for one goroutine. They are taken when a
// stream, or anybody else, answers without an error.
type subject struct{ conn *nats.Conn }

func (s *subject) RoundTrip(r *http.Request) (*http.Response, error) {
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err == nil && (s.conn == nil || s.conn.IsClosed()) {
		s.conn, err = nats.Connect((&url.URL{Scheme: r.URL.Scheme, User: r.URL.User, Host: r.URL.Host}).String(), nats.NoReconnect())
	}
	if err != nil {
		return nil, err
	}
	m := &nats.Msg{Subject: r.URL.Path[1:], Data: body, Header: nats.Header{nats.MsgIdHdr: r.Header["Webhook-Id"]}}
	for _, name := range []string{"webhook-id", "webhook-timestamp", "webhook-signature"} {
		m.Header.Set(name, r.Header.Get(name))
	}
	answer, err := s.conn.RequestMsgWithContext(r.Context(), m)
	var said struct{ Error any }
	switch {
	case errors.Is(err, nats.ErrMaxPayload):
		said.Error = err
	case err != nil:
		s.conn.Close() // it may be dead
		return nil, err
	case json.Unmarshal(answer.Data, &said) != nil || said.Error == nil:
		return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
	}
	return &http.Response{StatusCode: http.StatusInternalServerError, Status: fmt.Sprintf("%.200s", fmt.Sprint(said.Error)), Body: http.NoBody}, nil
}

// CloseIdleConnections is called by http.Client.
func (s *subject) CloseIdleConnections() { s.conn.Close() }
