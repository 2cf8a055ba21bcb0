package position_test

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// positionNumber is what a client keeps to come back with.
func positionNumber(f sessiontest.Frame) string {
	pos, id := f.Str("pos"), f.Str("sse-id")
	if id != "" && id != pos {
		return fmt.Sprintf("id %q is not pos %q", id, pos)
	}
	return pos
}

// reader is a resumable client that leaves and comes back all the time.
type reader struct {
	r      *sessiontest.Rig
	user   string
	query  string
	header bool // the position goes into Last-Event-ID
	accept string
	last   string
	conns  int
}

func (x *reader) connect() *sessiontest.Client {
	x.conns++
	q, head := "user="+x.user+x.query, []string(nil)
	switch {
	case x.last != "" && x.header:
		head = append(head, "Last-Event-ID: "+x.last+"\r\n")
	case x.last != "":
		q += "&last=" + x.last
	}
	if x.accept == "" {
		return x.r.WS(q)
	}
	return x.r.Stream(q, x.accept, head...)
}

// Nothing is lost and nothing doubled, however often the clients leave in the
// middle of what is published.
func TestResumeIsExact(t *testing.T) {
	const n = 3000
	r := sessiontest.New(t, "replay.messages_max", "4096", "queue.messages_max", "65536")
	kinds := []reader{
		{query: "", accept: "text/event-stream", header: true},
		{query: "", accept: "text/event-stream"},
		{query: "&resume=1", accept: "*/*"},
		{query: "&resume=1"},
		{query: "&poll=30", accept: "*/*"},
	}
	var wg sync.WaitGroup
	for i := range kinds {
		x := &kinds[i]
		x.r, x.user = r, fmt.Sprintf("u%d", i)
		c := x.connect() // before the first message, or there is nothing to resume
		wg.Go(func() { sessiontest.PublishAll(r, x.user, n) })
		wg.Go(func() { x.readAll(c, n) })
	}
	wg.Wait()
	for i := range kinds {
		if kinds[i].conns < 20 {
			t.Errorf("reader %d came back only %d times", i, kinds[i].conns)
		}
	}
}

func (x *reader) readAll(c *sessiontest.Client, n int) {
	rnd := rand.New(rand.NewPCG(7, uint64(len(x.query))))
	for next := 0; next < n; {
		x.last = positionNumber(c.Hello) // for a client that leaves without any data
		for left := rnd.IntN(120); left > 0 && next < n; left-- {
			f, err := c.TryRead()
			if err != nil {
				break // a poll that was answered
			}
			if f.Str("type") == "gap" || f.Num("data") != next {
				x.r.T.Errorf("%s: after message %d at %q came %v", x.user, next-1, x.last, f)
				return
			}
			x.last = positionNumber(f)
			next++
		}
		if rnd.IntN(2) == 0 {
			c.Abort()
		}
		c.Conn.Close()
		if next < n {
			c = x.connect()
		}
	}
}

// A client that was never sent anything knows where to go on all the same: what
// is published while it is away is not lost, nor is there a gap where nothing
// was published.
func TestResumeFromTheHello(t *testing.T) {
	r := sessiontest.New(t)
	f := func(user, query, accept string) {
		t.Helper()
		x := &reader{r: r, user: user, query: query, accept: accept}
		leave := func(c *sessiontest.Client) {
			x.last = positionNumber(c.Hello)
			c.Conn.Close()
			r.Eventually("gone", func() bool { return r.Table.Live() == 0 })
		}
		leave(x.connect())
		leave(x.connect())
		r.Send(user, "1", slab.Meta{})
		c := x.connect()
		if got := positionNumber(c.Hello); got != x.last {
			t.Errorf("%s: hello at %q, want it before the message that was missed, at %q", user, got, x.last)
		}
		c.ExpectData("1")
		leave(c) // as if only the hello had come
		c = x.connect()
		c.ExpectData("1")
		c.Conn.Close()
		r.Eventually("gone", func() bool { return r.Table.Live() == 0 })
	}
	f("a", "", "text/event-stream")
	f("b", "&poll=30", "*/*")
	f("c", "&resume=1", "*/*")
	f("d", "&resume=1", "")
}

// After a gap the position is in the gap: a client that has seen the hello only
// must be told of the gap once more.
func TestGapHasThePosition(t *testing.T) {
	r := sessiontest.New(t)
	c := r.Stream("user=u", "text/event-stream", "Last-Event-ID: other-5\r\n")
	if pos := positionNumber(c.Hello); pos != "" {
		t.Errorf("hello before a gap has position %q", pos)
	}
	gap := c.ExpectType("gap")
	c.Conn.Close()
	r.Eventually("gone", func() bool { return r.Table.Live() == 0 })
	r.Send("u", "1", slab.Meta{})
	r.Stream("user=u", "text/event-stream", "Last-Event-ID: "+positionNumber(gap)+"\r\n").ExpectData("1")
}

func TestResumeFromThePosition(t *testing.T) {
	r := sessiontest.New(t, "replay.messages_max", "4")
	first := r.Stream("user=u", "text/event-stream")
	for i := 1; i <= 6; i++ {
		r.Send("u", strconv.Itoa(i), slab.Meta{})
		first.ExpectData(strconv.Itoa(i))
	}
	f := func(last string, gap bool, want ...string) {
		t.Helper()
		c := r.WS("user=u&resume=1&last=" + last)
		if gap {
			if g := c.ExpectType("gap"); g.Str("reason") != "replay" || g.Str("after") != last {
				t.Errorf("last=%s: gap %v", last, g)
			}
		}
		for _, w := range want {
			c.ExpectData(w)
		}
		c.Say(`{"type":"ping"}`) // nothing else was on its way
		c.ExpectType("pong")
	}
	f("", false)
	f("test1-6", false)
	f("test1-5", false, "6")
	f("test1-2", false, "3", "4", "5", "6")
	f("test1-1", true, "3", "4", "5", "6") // 2 is not held any more
	f("test1-0", true, "3", "4", "5", "6")
	f("test1-7", true)  // never given
	f("other-5", true)  // another start of the node
	f("nonsense", true) // not a position
	f("test1-05", true)
}

// A position does not say whose it is, so a connection of several users has
// none, and is told that it cannot go on from one.
func TestSeveralUsersHaveNoPositions(t *testing.T) {
	r := sessiontest.New(t)
	for _, u := range []string{"a", "b"} {
		c := r.Stream("user="+u, "text/event-stream")
		r.Send(u, `"`+u+`"`, slab.Meta{})
		c.ExpectData(u)
	}
	c := r.WS("user=a&user=b&resume=1&last=test1-0")
	if f := c.ExpectType("gap"); f.Str("reason") != "replay" {
		t.Errorf("gap %v, want reason replay", f)
	}
	r.Send("b", `"new"`, slab.Meta{})
	if f := c.ExpectData("new"); f["pos"] != nil {
		t.Errorf("frame %v has a position", f)
	}
	one := r.WS("user=a&resume=1")
	one.Say(`{"type":"login","user":"b","ref":1}`)
	one.ExpectType("ok")
	r.Send("a", `"later"`, slab.Meta{})
	if f := one.ExpectData("later"); f["pos"] != nil {
		t.Errorf("frame %v after a further login has a position", f)
	}
}

func TestPositionsOnlyWhereAsked(t *testing.T) {
	r := sessiontest.New(t)
	f := func(c *sessiontest.Client, want bool) {
		t.Helper()
		r.Send("u", "1", slab.Meta{})
		if got := c.ExpectData("1"); (got.Str("pos") != "") != want {
			t.Errorf("frame %v, want a position: %v", got, want)
		}
		c.Conn.Close()
		r.Eventually("gone", func() bool { return r.Table.Live() == 0 })
	}
	f(r.WS("user=u"), false)
	f(r.Stream("user=u", "*/*"), false)
	f(r.WS("user=u&resume=1"), true)
	f(r.Stream("user=u&resume=1", "*/*"), true)
	f(r.Stream("user=u", "text/event-stream"), true)
	f(r.Stream("user=u&poll=5", "*/*"), true)
	c := r.Stream("user=u&group=g", "text/event-stream")
	r.SendGroup("g", "2", 0)
	if got := c.ExpectData("2"); got.Str("pos")+got.Str("sse-id") != "" {
		t.Errorf("frame of a group has a position: %v", got)
	}
	if n := r.Node.Meters.Closed.Totals()[push.CloseGone]; n == 0 {
		t.Error("nobody counted as gone")
	}
}
