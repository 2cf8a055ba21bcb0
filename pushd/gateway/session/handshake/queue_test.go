package handshake_test

import (
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/admission"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// starved is a node with one connected client, and without CPU time for a further login.
type starved struct {
	*sessiontest.Rig
	connected *sessiontest.Client
	verified  atomic.Int64
}

func (s *starved) Verify(token string, waited time.Duration) (auth.Identity, error) {
	s.verified.Add(1)
	return sessiontest.Tokens{}.Verify(token, waited)
}

// unservedDialect claims a path. No test lets its clients log in.
type unservedDialect struct{ protocol.Dialect }

func (unservedDialect) Claims(path string) bool { return path == "/dialect" }
func (unservedDialect) Name() string            { return "unserved" }
func (unservedDialect) Subprotocol() string     { return "" }

// SocketID is asked for when a refused connection ends.
func (unservedDialect) SocketID(protocol.ConnID) string { return "" }

func starve(t *testing.T, knobs ...string) *starved {
	s := &starved{}
	began := time.Now()
	s.Rig = sessiontest.StartWith(t, false, func(shared *conn.Shared) {
		shared.Access.Verifier, shared.Access.Dialect = s, unservedDialect{}
		shared.Quota = &admission.Quota{Spent: func() time.Duration { return time.Since(began) }}
	}, knobs...)
	s.connected = s.WS("token=first&resume=1")
	s.Do(func() {
		s.Node.Quota.Set(1e-6)
		s.Conns.Admission.Ready(s.Loop.Now())
		s.Conns.Admission.Spend(time.Second)
	})
	return s
}

func (s *starved) ask(p push.Proto, query string, headers ...string) *sessiontest.Raw {
	c := s.Raw()
	_ = c.SetDeadline(time.Now().Add(2 * time.Minute))
	c.Send(sessiontest.Request(p, query, headers...))
	return c
}

func (s *starved) awaitWaiting(n int) {
	s.T.Helper()
	s.Eventually(fmt.Sprint(n, " logins wait"), func() bool { return s.Conns.Admission.Requests.Len() == n })
}

func TestLoginsWaitWhileConnectedClientsAreServed(t *testing.T) {
	t.Parallel()
	s := starve(t, "handshake.pending_max", "16", "handshake.queue_wait_max", "1m")
	var waiting []*sessiontest.Raw
	for i := range 16 {
		waiting = append(waiting, s.ask(push.ProtoStream, fmt.Sprint("token=u", i)))
		s.awaitWaiting(i + 1)
	}
	s.Send("first", "1", slab.Meta{})
	s.connected.ExpectData("1")
	s.ask(push.ProtoPoll, "token=first&last="+s.connected.Hello.Str("pos")).Response(200)
	s.awaitWaiting(16) // the poll was connection 17, but waiting logins do not count for handshake.pending_max

	for _, c := range waiting[:6] {
		c.Close()
	}
	s.awaitWaiting(10)
	s.Node.Quota.Set(0)
	for _, c := range waiting[6:] {
		c.Response(200)
	}
	if got := s.verified.Load(); got != 2+10 {
		t.Errorf("%d tokens were verified, although 6 of 18 clients had left", got)
	}
}

func TestRefusedLoginIsToldWhenToReturn(t *testing.T) {
	t.Parallel()
	s := starve(t, "handshake.queue_wait_max", "100ms")
	response := s.ask(push.ProtoStream, "token=program").Response(503)
	var refusal struct {
		Code    string
		RetryMS int `json:"retry_ms"`
	}
	if err := json.NewDecoder(response.Body).Decode(&refusal); err != nil || refusal.Code != "busy" || refusal.RetryMS < 1000 ||
		response.Header.Get("Retry-After") != fmt.Sprint((refusal.RetryMS+999)/1000) {
		t.Errorf("a program gets %+v, %v, %v", refusal, response.Header, err)
	}

	page := s.ask(push.ProtoWS, "token=page", "Sec-WebSocket-Protocol: push.v1")
	page.Response(101)
	if frame := string(page.Frame().Payload); !strings.Contains(frame, `"code":"busy"`) || !strings.Contains(frame, `"retry_ms":`) {
		t.Errorf("a page gets %s", frame)
	}
	page.ExpectClose(push.CloseBusy)

	events, err := io.ReadAll(s.ask(push.ProtoSSE, "token=source").Response(200).Body) // any other status ends an EventSource
	if err != nil || !regexp.MustCompile(`^retry: \d{4,}\n\nevent: refused\n`).Match(events) || strings.HasPrefix(string(events), "retry: 1000\n") {
		t.Errorf("an EventSource gets %q, %v", events, err)
	}
	if got := s.verified.Load(); got != 1 {
		t.Errorf("%d tokens were verified", got)
	}
}

// pusher-js retries every second whatever it is told, so its times would delay the clients that do wait.
func TestRefusedDialectClientBooksNoTime(t *testing.T) {
	t.Parallel()
	s := starve(t, "handshake.queue_wait_max", "100ms")
	c := s.Raw()
	c.Send(strings.Replace(sessiontest.Request(push.ProtoWS, ""), "/connect", "/dialect", 1))
	c.Response(101)
	if frame := string(c.Frame().Payload); !strings.Contains(frame, "4100") {
		t.Errorf("the client gets %s", frame)
	}
	s.Do(func() {
		if b := s.Conns.Admission.Backlog(s.Loop.Now()); b.Deferred != 0 || !b.Partial {
			t.Errorf("the backlog is %+v", b)
		}
	})
}

func TestPollsDoNotUseTheTimeOfLogins(t *testing.T) {
	t.Parallel()
	s := starve(t)
	pause := func() (pause time.Duration) {
		s.Do(func() { _, pause = s.Conns.Admission.Ready(s.Loop.Now()) })
		return pause
	}
	s.Do(func() { // any charge would close the credit, and the quota is overdrawn
		s.Conns.Admission.Pacer = admission.Pacer{Loops: 1, Quota: s.Node.Quota, Pending: func() int { return 0 }}
	})
	s.ask(push.ProtoPoll, "token=first&last="+s.connected.Hello.Str("pos")).Response(200)
	if got := pause(); got != 0 {
		t.Errorf("after a poll, logins wait for %v", got)
	}
	s.ask(push.ProtoStream, "token=new").Response(200)
	if pause() == 0 {
		t.Error("a login was not charged either")
	}
}

func TestStopTellsWaitingLoginsToReturn(t *testing.T) {
	t.Parallel()
	s := starve(t, "handshake.queue_wait_max", "1m")
	source := s.ask(push.ProtoSSE, "token=source")
	s.awaitWaiting(1)
	var unread *sessiontest.Raw
	s.Do(func() {
		unread = s.ask(push.ProtoSSE, "token=unread")
		s.Table.Drain(0, time.Hour)
	})
	for _, c := range []*sessiontest.Raw{source, unread} {
		events, err := io.ReadAll(c.Response(200).Body)
		if err != nil || !strings.HasPrefix(string(events), "retry: 1000\n\nevent: refused\n") {
			t.Errorf("an EventSource gets %q, %v", events, err)
		}
	}
}
