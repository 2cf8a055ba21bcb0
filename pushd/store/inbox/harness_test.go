package inbox

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/knob"
	"github.com/pushfleet/pushfleet/pushd/cluster/engine"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// patience is how long a test waits for what must come.
const patience = 30 * time.Second

// server is a node that keeps messages, as another one reaches it; it can be ended and
// started again.
type server struct {
	since  time.Time // of inboxes that are opened
	t      testing.TB
	dir    string
	at     string
	room   int64
	e      *engine.Engine
	client *engine.Engine
}

var secret = []byte("of the test")

func newStore(t testing.TB) *server {
	s := &server{t: t, dir: t.TempDir(), at: "127.0.0.1:0", room: 8 << 30}
	s.client = s.open(engine.Config{Node: "client", Secret: secret})
	s.start()
	t.Cleanup(func() { s.close(s.client); s.end() })
	return s
}

func (s *server) open(c engine.Config) *engine.Engine {
	s.t.Helper()
	c.Log = slog.New(slog.DiscardHandler)
	e, err := engine.Open(c)
	if err != nil {
		s.t.Fatal(err)
	}
	return e
}

func (s *server) close(e *engine.Engine) {
	if err := e.Close(context.Background()); err != nil {
		s.t.Error(err)
	}
}

func (s *server) start() {
	s.t.Helper()
	s.e = s.open(engine.Config{Node: "store", Listen: s.at, Secret: secret, Store: &engine.Store{Dir: s.dir, Max: s.room, Sync: time.Second}})
	s.at = s.e.Addr()
}

func (s *server) end() { s.close(s.e) }

func (s *server) connect() *nats.Conn {
	s.t.Helper()
	nc, err := s.client.Dial(keeperapi.Peer{Address: s.at})
	if err != nil {
		s.t.Fatal(err)
	}
	return nc
}

// box is an inbox whose outcomes and arrivals are noted.
type box struct {
	*Inbox
	t testing.TB

	mu      sync.Mutex
	changed *sync.Cond
	became  map[uint32]store.WriteResult
	arrived []string
	newest  uint64
}

// open makes an inbox; knobs are names and values in turn.
func open(t testing.TB, s *server, knobs ...string) *box {
	t.Helper()
	return openWith(t, s, func(*Config) {}, knobs...)
}

func openWith(t testing.TB, s *server, configure func(*Config), knobs ...string) *box {
	t.Helper()
	r := knob.NewRegistry()
	k := NewKnobs(r)
	for i := 0; i < len(knobs); i += 2 {
		if _, err := r.Set(knobs[i], knobs[i+1], "test", ""); err != nil {
			t.Fatal(err)
		}
	}
	x := &box{t: t, became: map[uint32]store.WriteResult{}}
	x.changed = sync.NewCond(&x.mu)
	c := Config{Conn: s.connect(), Since: s.since, Replicas: 1, Knobs: k, Log: slog.New(slog.DiscardHandler),
		Events: store.Events{Settled: func(ticket uint32, o store.WriteResult) {
			x.mu.Lock()
			defer x.mu.Unlock()
			x.became[ticket] = o
			x.changed.Broadcast()
		},
			Arrived: func(m *store.Message) {
				x.mu.Lock()
				defer x.mu.Unlock()
				if m.Seq <= x.newest {
					t.Errorf("%d (%s) arrives after %d; so far %q", m.Seq, m.Data, x.newest, x.arrived)
				}
				x.newest = m.Seq
				x.arrived = append(x.arrived, fmt.Sprintf("%s %s", m.To, m.Data))
				x.changed.Broadcast()
			}}}
	configure(&c)
	b, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	x.Inbox = b
	if err := b.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	x.wait("the store", b.ready.Load)
	return x
}

// wait waits for what no lock guards.
func (x *box) wait(what string, ok func() bool) {
	x.t.Helper()
	for end := time.Now().Add(patience); !ok(); {
		if time.Now().After(end) {
			x.t.Fatalf("waited for %s in vain", what)
		}
		select {
		case <-time.After(time.Millisecond):
		case <-x.t.Context().Done():
			x.t.Fatal("the test has ended")
		}
	}
}

func (x *box) outcome(ticket uint32) (o store.WriteResult) {
	x.t.Helper()
	x.wait("an outcome", func() (ok bool) {
		x.mu.Lock()
		defer x.mu.Unlock()
		o, ok = x.became[ticket]
		return ok
	})
	return o
}

var tickets uint32

// write stores a message and returns what became of it.
func (x *box) write(user, id, data string) store.WriteResult {
	x.t.Helper()
	tickets++
	x.wait("room", func() bool {
		return x.Write(&store.Write{To: []byte(user), ID: []byte(id), Data: []byte(data), Ticket: tickets})
	})
	return x.outcome(tickets)
}

// read asks what is stored for a user behind a position, or behind its floor if that is
// negative.
func (x *box) read(user string, after int64) *store.Batch {
	x.t.Helper()
	got := make(chan *store.Batch, 1)
	a := store.Ask{To: user, After: uint64(max(0, after)), Floor: after < 0, First: true, Got: func(b *store.Batch) { got <- b }}
	x.wait("room", func() bool { return x.Read(a) })
	return <-got
}

func texts(b *store.Batch) (out []string) {
	for _, m := range b.Messages {
		out = append(out, string(m.Data))
	}
	return out
}

func (x *box) expect(got *store.Batch, want ...string) {
	x.t.Helper()
	if got.Err != nil || !slices.Equal(texts(got), want) {
		x.t.Fatalf("read %q, %v; want %q", texts(got), got.Err, want)
	}
}
