package session_test

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/handshake"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

func TestPollWaitsAnswersAndGoesOn(t *testing.T) {
	r := sessiontest.New(t, "handshake.timeout", "500ms")
	c := r.Raw()
	c.Ask("user=u")
	r.Eventually("poll waits", r.Waiting(1))
	r.Send("u", "1", slab.Meta{})
	last := c.ExpectAnswer(1)
	r.Eventually("poll answered", r.Waiting(0))
	// Between two polls: into the ring, and out of it at once.
	r.Send("u", "2", slab.Meta{})
	r.Send("u", "3", slab.Meta{})
	c.Ask("user=u&last=" + last)
	last = c.ExpectAnswer(2, 3)
	c.Ask("user=u&last=" + last)
	r.Eventually("poll waits", r.Waiting(1))
	r.Send("u", "4", slab.Meta{})
	c.ExpectAnswer(4)
	// Who does not ask again is not held for ever, and nobody's fault.
	if rest := c.Rest(); rest != "" {
		t.Errorf("after the last answer: %q", rest)
	}
	r.Eventually("closed", r.Closed(push.ClosePollDone))
	if rows := r.Node.Meters.Closed.List(push.CloseNone, 0); len(rows) != 1 || rows[0].Delivered != 4 {
		t.Errorf("closed: %+v", rows)
	}
}

// A proxy between takes a silent answer for a dead one.
func TestPollThatWaitsShowsSignsOfLife(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t, "heartbeat.poll.interval", "1s")
	c := open(r, push.ProtoPoll, "user=u")
	c.ExpectType("ping")
	c.ExpectType("ping")
	r.Send("u", "1", slab.Meta{})
	for f := c.Read(); f.Num("data") != 1; f = c.Read() {
		if f.Str("type") != "ping" {
			t.Fatalf("frame %v, want the message", f)
		}
	}
}

func TestPollTimeIsUp(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t)
	c := r.Raw()
	c.Ask("user=u&poll=1")
	if frames, closed := c.Answer(); len(frames) != 0 || closed {
		t.Errorf("answer %v, closed %v; want nothing on a kept connection", frames, closed)
	}
	c.Ask("user=u&poll=1", "Connection: close")
	if frames, closed := c.Answer(); len(frames) != 0 || !closed {
		t.Errorf("answer %v, closed %v; want nothing on a closed connection", frames, closed)
	}
	if rest := c.Rest(); rest != "" {
		t.Errorf("after the last answer: %q", rest)
	}
	c.Close()
	r.Eventually("closed", r.Closed(push.ClosePollDone))
}

func TestPollClientThatLeavesWhileWaitingIsGone(t *testing.T) {
	r := sessiontest.New(t)
	c := r.Raw()
	c.Ask("user=u")
	r.Eventually("poll waits", r.Waiting(1))
	c.Close()
	r.Eventually("gone", r.Closed(push.CloseGone))
	c = r.Raw()
	c.Ask("user=u")
	r.Eventually("poll waits", r.Waiting(1))
	r.Send("u", "1", slab.Meta{})
	c.ExpectAnswer(1)
	c.Close() // it has its answer
	r.Eventually("done", r.Closed(push.ClosePollDone))
	if n := len(r.Node.Meters.Closed.List(push.CloseNone, 0)); n != 2 {
		t.Errorf("%d closed, want 2", n)
	}
}

func TestPipelinedPollsAreAnsweredInTurn(t *testing.T) {
	r := sessiontest.New(t)
	c := r.Raw()
	c.Ask("user=u")
	c.Ask("user=u&last=test1-1")
	c.Ask("user=u&last=test1-2", "Connection: close")
	for i := 1; i <= 3; i++ {
		r.Eventually("poll waits", r.Waiting(1))
		r.Send("u", strconv.Itoa(i), slab.Meta{})
		c.ExpectAnswer(i)
	}
	if rest := c.Rest(); rest != "" {
		t.Errorf("after the last answer: %q", rest)
	}
}

func TestTooMuchPipelinedIsRefused(t *testing.T) {
	r := sessiontest.New(t, "close.wait", "100ms")
	c := r.Raw()
	c.Ask("user=u")
	r.Eventually("poll waits", r.Waiting(1))
	c.Send(strings.Repeat("x", handshake.HeadMax+1))
	r.Eventually("refused", r.Closed(push.CloseOversize))
}

// A kept connection is as new with each request: the rights of one poll are not
// those of the next session.
func TestKeptConnectionForgetsTheLastSession(t *testing.T) {
	t.Parallel()
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Access.Verifier = sessiontest.Tokens{} })
	c := r.Raw()
	c.Ask("token=boss&poll=1") // may log in anybody
	c.Answer()
	c.Upgrade("token=u")
	c.Say(`{"type":"login","user":"victim","ref":1}`)
	if f := c.Frame(); !strings.Contains(string(f.Payload), `"code":"login"`) {
		t.Errorf("answer %q, want a refusal", f.Payload)
	}
}

// Random polls of many users over kept and new connections, while messages come
// at any moment: each message once, in order.
func TestPollIsExact(t *testing.T) {
	const users, n = 6, 600
	r := sessiontest.New(t, "replay.messages_max", "4096", "queue.messages_max", "65536")
	var wg sync.WaitGroup
	for i := range users {
		user := fmt.Sprintf("u%d", i)
		c := r.Raw()
		c.Ask("user=" + user)
		r.Eventually("poll waits", r.Waiting(int64(i+1)))
		wg.Go(func() { pollAll(r, c, user, n) })
	}
	for i := range users {
		wg.Go(func() { sessiontest.PublishAll(r, fmt.Sprintf("u%d", i), n) })
	}
	wg.Wait()
}

func pollAll(r *sessiontest.Rig, c *sessiontest.Raw, user string, n int) {
	rnd := rand.New(rand.NewPCG(uint64(user[1]), 3))
	for next, last := 0, ""; ; {
		frames, closed, err := tryAnswer(c)
		if err != nil {
			r.T.Errorf("%s after message %d: %v", user, next-1, err)
			return
		}
		for _, f := range frames {
			if f.Str("type") == "hello" {
				continue
			}
			if f.Num("data") != next {
				r.T.Errorf("%s: after message %d came %v", user, next-1, f)
				return
			}
			last = f.Str("pos")
			next++
		}
		if next == n {
			c.Close()
			return
		}
		if closed || rnd.IntN(4) == 0 {
			c.Reset()
			c = &sessiontest.Raw{T: r.T, Conn: r.Dial("")}
			c.Reader = bufio.NewReader(c.Conn)
		}
		head := []string(nil)
		if rnd.IntN(4) == 0 {
			head = append(head, "Connection: close")
		}
		q := "user=" + user + "&last=" + last
		if last == "" {
			q = "user=" + user + "&last=test1-0"
		}
		if _, err := io.WriteString(c.Conn, sessiontest.Request(push.ProtoPoll, q, head...)); err != nil {
			r.T.Error(err)
			return
		}
		if rnd.IntN(8) == 0 { // leaves before the answer and asks again
			c.Reset()
			c = &sessiontest.Raw{T: r.T, Conn: r.Dial("")}
			c.Reader = bufio.NewReader(c.Conn)
			io.WriteString(c.Conn, sessiontest.Request(push.ProtoPoll, q))
		}
	}
}

func tryAnswer(c *sessiontest.Raw) (frames []sessiontest.Frame, closed bool, err error) {
	resp, err := http.ReadResponse(c.Reader, nil)
	if err != nil {
		return nil, false, err
	}
	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() {
		f, err := sessiontest.ParseFrame(lines.Bytes())
		if err != nil {
			return nil, false, err
		}
		frames = append(frames, f)
	}
	return frames, resp.Close, lines.Err()
}
