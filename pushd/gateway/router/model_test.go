package router

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// bench is a router with its messages and a clock turned by hand.
type bench struct {
	*Router
	msgs *slab.Messages
	reg  *knob.Registry
	now  uint32
}

func newBench(t testing.TB, users int, set ...string) *bench {
	t.Helper()
	b := &bench{reg: knob.NewRegistry(), now: 1}
	k := NewKnobs(b.reg)
	for i := 0; i < len(set); i += 2 {
		if _, err := b.reg.Set(set[i], set[i+1], "test", ""); err != nil {
			t.Fatal(err)
		}
	}
	var err error
	if b.msgs, err = slab.NewMessages(256<<20, func() int64 { return 256 << 20 }); err != nil {
		t.Fatal(err)
	}
	b.Router, err = New(Config{UsersMax: users, Loops: 4, Messages: b.msgs, Knobs: k, Clock: func() uint32 { return b.now }})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func (b *bench) close() {
	b.Router.Close()
	b.msgs.Close()
}

func (b *bench) message(text string, deadline uint32) slab.Ref {
	r, tail, ok := b.msgs.New(len(text), slab.Meta{Deadline: deadline})
	if !ok {
		panic("no memory for a message")
	}
	copy(tail, text)
	return r
}

// publish routes a message and gives up its own reference.
func (b *bench) publish(user, text string, deadline uint32) ([]push.Handle, uint32, message.Outcome) {
	r := b.message(text, deadline)
	h, pos, o := b.Route([]byte(user), r, 0, nil)
	b.msgs.Release(r)
	return h, uint32(pos.Position), o
}

// replay returns the messages after a position, or false for a gap.
func (b *bench) replay(q *Resume, after uint32) (texts []string, ok bool) {
	place, ok := q.Log.Find(recent.Position(after))
	return texts, ok && q.Log.Read(&place, func(msg slab.Ref, _ recent.Index, _ recent.Position) bool {
		texts = append(texts, string(b.msgs.Tail(msg)))
		b.msgs.Release(msg)
		return true
	}) == cursor.None
}

type modelMsg struct {
	text string
	pos  uint32
}

type modelUser struct {
	sessions  []push.Handle
	resumable bool
	opened    bool       // one of the sessions was resumable
	since     uint32     // when the last of those sessions ended
	held      []modelMsg // the newest
	pos       uint32     // of the newest message, 0 before the first
}

// model is what the router should be, with maps. Positions of a log's first
// message are the router's to choose, if only they rise.
type model struct {
	*bench
	users map[string]*modelUser
	conns map[push.Handle]*modelConn
	high  map[string]uint32 // highest position ever seen of a user
	n     int
}

type modelConn struct {
	head  Link
	users []string // last login first
}

const (
	testTTL      = 1000
	testMessages = 3
	testSessions = 3
	testUsers    = 4
)

var modelNames = []string{"a", "bo", "fifteen-bytes-x", "sixteen-bytes-xy", "sixteen-bytes-xz",
	"e58ed763-928c-4155-bee9-fdbaaadc15f3", "e58ed763-928c-4155-bee9-fdbaaadc15f4",
	strings.Repeat("n", 39), strings.Repeat("n", 40), strings.Repeat("long", 63), strings.Repeat("long", 63) + "xyz"}

func newModel(tb testing.TB) *model {
	m := &model{users: map[string]*modelUser{}, conns: map[push.Handle]*modelConn{}, high: map[string]uint32{}}
	m.bench = newBench(tb, 1000, "replay.ttl", "1s", "replay.position_ttl", "0s", "replay.messages_max", "3", "user.sessions_max", "3", "conn.users_max", "4")
	for i := range 5 {
		m.conns[push.MakeHandle(0, uint8(i%2), uint32(i), 1)] = &modelConn{}
	}
	return m
}

func (m *model) handle(t *rapid.T) push.Handle {
	return rapid.SampledFrom(slices.Sorted(maps.Keys(m.conns))).Draw(t, "conn")
}

func (m *model) name(t *rapid.T) string { return rapid.SampledFrom(modelNames).Draw(t, "user") }

func (m *model) login(t *rapid.T) {
	h, name := m.handle(t), m.name(t)
	c, u := m.conns[h], m.users[name]
	var q *Resume
	if rapid.Bool().Draw(t, "resume") {
		q = &Resume{}
	}
	head, err := m.Login(name, h, c.head, q)
	want := m.loginError(c, u, name, h)
	if !errors.Is(err, want) || (want == nil) != (err == nil) {
		t.Fatalf("Login(%.20s, %v) = %v, want %v", name, h, err, want)
	}
	if err != nil {
		if head != c.head {
			t.Fatal("a refused login changed the head")
		}
		return
	}
	c.head = head
	if u == nil {
		u = &modelUser{}
		m.users[name] = u
	}
	again := slices.Contains(u.sessions, h)
	if !again {
		u.sessions = append(u.sessions, h)
		c.users = slices.Insert(c.users, 0, name)
	}
	if q != nil {
		u.resumable = true
		m.checkResume(t, u, q)
		u.opened = true
	}
}

func (m *model) loginError(c *modelConn, u *modelUser, name string, h push.Handle) error {
	switch {
	case u != nil && slices.Contains(u.sessions, h):
		return nil
	case u != nil && len(u.sessions) >= testSessions:
		return ErrSessions
	case len(c.users) >= testUsers:
		return ErrUsers
	}
	return nil
}

func (m *model) checkResume(t *rapid.T, u *modelUser, q *Resume) {
	if _, position, _ := q.Log.Start(q.Place.At); u.pos > 0 && uint32(position) != u.pos {
		t.Fatalf("position %d, want %d", position, u.pos)
	}
	if u.pos == 0 {
		return
	}
	back := rapid.IntRange(-1, min(6, int(u.pos))).Draw(t, "back")
	var want []string
	for _, e := range u.held[len(u.held)-min(max(0, back), len(u.held)):] {
		want = append(want, e.text)
	}
	got, ok := m.replay(q, u.pos-uint32(back))
	if found := back >= 0 && back <= len(u.held); ok != found || ok && !slices.Equal(got, want) {
		t.Fatalf("%d before %d: replayed %q, %t; want %q, %t", back, u.pos, got, ok, want, found)
	}
}

func (m *model) logout(t *rapid.T) {
	h, name := m.handle(t), m.name(t)
	c := m.conns[h]
	head, ok := m.Logout(name, h, c.head)
	if want := slices.Contains(c.users, name); ok != want {
		t.Fatalf("Logout(%.20s, %v) = %v, want %v", name, h, ok, want)
	}
	if c.head = head; ok {
		c.users = slices.DeleteFunc(c.users, func(s string) bool { return s == name })
		m.ended(name, h)
	}
}

func (m *model) ended(name string, h push.Handle) {
	u := m.users[name]
	u.sessions = slices.DeleteFunc(u.sessions, func(v push.Handle) bool { return v == h })
	if len(u.sessions) > 0 {
		return
	}
	if u.opened {
		u.since, u.opened = m.now, false
	}
	if !u.resumable {
		delete(m.users, name)
	}
}

// drop ends a connection; its slot is used again with the next generation.
func (m *model) drop(t *rapid.T) {
	h := m.handle(t)
	c := m.conns[h]
	m.Drop(h, c.head)
	for _, name := range c.users {
		m.ended(name, h)
	}
	if got := m.Users(h, c.head); len(got) != 0 {
		t.Fatalf("a stale head still leads to %q", got)
	}
	delete(m.conns, h)
	m.conns[push.MakeHandle(h.Node(), uint8(h.Loop()), h.Slot(), h.Gen()+1)] = &modelConn{}
}

func (m *model) route(t *rapid.T) {
	name := m.name(t)
	m.n++
	e := modelMsg{text: fmt.Sprint("m", m.n)}
	u := m.users[name]
	handles, pos, o := m.publish(name, e.text, 0)
	want := message.Absent
	switch {
	case u == nil:
	case len(u.sessions) > 0:
		want = message.Routed
	default:
		want = message.Kept
	}
	if o != want {
		t.Fatalf("Route(%.20s) = %v, want %v", name, o, want)
	}
	if u == nil {
		return
	}
	if slices.Sort(handles); !slices.Equal(handles, slices.Sorted(slices.Values(u.sessions))) {
		t.Fatalf("routed to %v, want %v", handles, u.sessions)
	}
	if u.resumable != (pos > 0) {
		t.Fatalf("resumable %v, position %d", u.resumable, pos)
	}
	if pos == 0 {
		return
	}
	if u.pos > 0 && pos != u.pos+1 || pos <= m.high[name] {
		t.Fatalf("position %d after %d (highest ever %d)", pos, u.pos, m.high[name])
	}
	u.pos, m.high[name], e.pos = pos, pos, pos
	if u.held = append(u.held, e); len(u.held) > testMessages {
		u.held = u.held[1:]
	}
}

func (m *model) pass(t *rapid.T) {
	m.now += uint32(rapid.IntRange(1, 700).Draw(t, "ms"))
	m.Expire()
	for name, u := range m.users {
		if u.opened || m.now-u.since < testTTL {
			continue
		}
		if *u = (modelUser{sessions: u.sessions}); len(u.sessions) == 0 {
			delete(m.users, name)
		}
	}
}

func (m *model) check(t *rapid.T) {
	for h, c := range m.conns {
		if got := m.Users(h, c.head); !slices.Equal(got, c.users) {
			t.Fatalf("users of %v: %q, want %q", h, got, c.users)
		}
		if first := m.First(h, c.head); len(c.users) > 0 && first != c.users[0] {
			t.Fatalf("first of %v: %q", h, first)
		}
	}
	var want Counts
	for name, u := range m.users {
		if want.Links += int64(len(u.sessions)); len(u.sessions) > 0 {
			want.Users++
		}
		got := m.Sessions(name)
		if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(u.sessions))) {
			t.Fatalf("sessions of %.20s: %v, want %v", name, got, u.sessions)
		}
		if log := m.Logs.Users.Of([]byte(name)); log.Exists() != u.resumable || u.resumable && log.Len() != len(u.held) {
			t.Fatalf("%.20s has a log: %t; want %d messages", name, log.Exists(), len(u.held))
		}
	}
	got := m.Counts()
	if got.Users != want.Users || got.Links != want.Links {
		t.Fatalf("counts %+v, want %+v", got, want)
	}
}

func TestUserWhoBecomesResumableWhileConnectedStaysOnline(t *testing.T) {
	b := newBench(t, 10, "replay.ttl", "1s")
	defer b.close()
	first, second := push.MakeHandle(0, 0, 1, 1), push.MakeHandle(0, 0, 2, 1)
	head, _ := b.Login("ann", first, 0, &Resume{})
	b.Drop(first, head)
	b.now += 2 * testTTL
	b.Expire()
	head, _ = b.Login("ann", second, 0, nil)
	if _, err := b.Login("ann", second, head, &Resume{}); err != nil {
		t.Fatal(err)
	}
	if got := b.Counts(); got.Users != 1 {
		t.Errorf("the router counts %+v, want one user online", got)
	}
}

func (m *model) end(t *rapid.T) {
	for h, c := range m.conns {
		m.Drop(h, c.head)
	}
	m.now += testTTL
	m.Expire()
	if got := m.Counts(); got != (Counts{}) {
		t.Fatalf("left at the end: %+v", got)
	}
	for i := range m.shards {
		s := &m.shards[i]
		if s.blkFree.Live()+s.linkFree.Live()+s.userFree.Live() != 0 {
			t.Fatalf("shard %d leaks: %+v", i, s)
		}
	}
	if n := m.msgs.Bytes(); n != 0 {
		t.Fatalf("%d bytes of messages left", n)
	}
}

func TestModel(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		m := newModel(t)
		defer m.close()
		rt.Repeat(map[string]func(*rapid.T){
			"": m.check, "login": m.login, "login2": m.login, "logout": m.logout, "drop": m.drop,
			"route": m.route, "route2": m.route, "pass": m.pass,
		})
		m.end(rt)
	})
}
