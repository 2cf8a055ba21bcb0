package events

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

const testSecret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"

// backEnd is one without a network. answer says what it does; nil is 200.
type backEnd struct {
	answer func(try int) (*http.Response, error)
	tries  int
	times  []time.Time
	ids    []string
	got    []event // of requests that it took

	mu sync.Mutex // see order
}

// order tells the race detector that the test and the back end take turns. In a bubble they do,
// because the clock moves only while both are blocked.
func (b *backEnd) order() {
	b.mu.Lock()
	defer b.mu.Unlock()
}

// sleep lets virtual time pass, in which the back end may get requests.
func (b *backEnd) sleep(d time.Duration) {
	b.order()
	time.Sleep(d)
	synctest.Wait()
	b.order()
}

type event struct {
	Seq              uint64
	Type, User, Conn string
	Group            string
	Users            []string
	Data             json.RawMessage
	Acked            uint64
}

func status(code int, head ...string) (*http.Response, error) {
	r := &http.Response{StatusCode: code, Status: fmt.Sprint(code), Header: http.Header{}, Body: io.NopCloser(strings.NewReader("x"))}
	for i := 0; i < len(head); i += 2 {
		r.Header.Set(head[i], head[i+1])
	}
	return r, nil
}

func (b *backEnd) RoundTrip(q *http.Request) (*http.Response, error) {
	b.order()
	defer b.order()
	b.tries++
	b.times, b.ids = append(b.times, time.Now()), append(b.ids, q.Header.Get("webhook-id"))
	body, _ := io.ReadAll(q.Body)
	if answer, try := b.answer, b.tries; answer != nil {
		b.order() // the answer may take long
		if r, err := answer(try); err != nil || r.StatusCode >= 300 {
			return r, err
		}
	}
	var in struct {
		Type string
		Data struct {
			Node, Epoch string
			Events      []event
		}
	}
	if err := json.Unmarshal(body, &in); err != nil || in.Type != "push.events" || in.Data.Node != "gw-1" || in.Data.Epoch != "e1" {
		return nil, fmt.Errorf("not what it should be: %s (%v)", body, err)
	}
	b.got = append(b.got, in.Data.Events...)
	return status(204)
}

// told are the events that it has, in short.
func (b *backEnd) told() string {
	var all []string
	for _, e := range b.got {
		all = append(all, strings.Trim(fmt.Sprintf("%d %s %s%s%s", e.Seq, e.Type, e.User, e.Group, e.Data), " "))
	}
	return strings.Join(all, ", ")
}

func newFeed(t *testing.T, b http.RoundTripper, room string) *Feed {
	t.Helper()
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(testSecret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r := knob.NewRegistry()
	k := NewKnobs(r)
	if room != "" {
		if _, err := r.Set("events.bytes_max", room, "test", ""); err != nil {
			t.Fatal(err)
		}
	}
	target, err := Target{URL: "http://back.test/in", SecretFile: secret}.Load()
	if err != nil {
		t.Fatal(err)
	}
	f := New(Config{Target: target, Node: "gw-1", Epoch: "e1", Knobs: k, Log: slog.New(slog.DiscardHandler), Transport: b})
	return f
}

func up(t *testing.T, f *Feed, data string) {
	t.Helper()
	if err := f.Up(Sender{Users: []string{"ann"}, Conn: "1.2.3"}, []byte(data), nil); err != nil {
		t.Fatal(err)
	}
}

func want(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestEventsAreGathered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &backEnd{}
		f := newFeed(t, b, "")
		f.Start()
		f.Turn(false, []byte("ann"), true)
		f.Turn(true, []byte("news"), true)
		up(t, f, `{"x":1}`)
		f.Acked("ann", 17)
		b.sleep(time.Second)
		want(t, b.told(), `1 node.started, 2 user.online ann, 3 group.occupied news, 4 up ann{"x":1}, 5 ack ann`)
		if b.tries != 1 || b.got[4].Acked != 17 {
			t.Errorf("%d requests, %+v", b.tries, b.got[4])
		}
		want(t, fmt.Sprint(f.Close(t.Context())), "0")
		want(t, b.got[5].Type, "node.stopped")
	})
}

// Who comes back within 5 s has never left.
func TestLeavingIsTold5sLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &backEnd{}
		f := newFeed(t, b, "")
		f.Start()
		for _, who := range []string{"ann", "bob"} {
			f.Turn(false, []byte(who), true)
			f.Turn(false, []byte(who), false)
		}
		b.sleep(4 * time.Second)
		f.Turn(false, []byte("ann"), true)
		b.sleep(3 * time.Second)
		f.Turn(false, []byte("bob"), true)
		b.sleep(time.Second)
		want(t, b.told(), "1 node.started, 2 user.online ann, 3 user.online bob, 4 user.offline bob, 5 user.online bob")
		f.Leave()
	})
}

// Whatever a back end does, it is told all once it works, in order and by the same ids.
func TestTroubledBackEnd(t *testing.T) {
	for name, answer := range map[string]func(int) (*http.Response, error){
		"dead":     func(int) (*http.Response, error) { return nil, errors.New("connection refused") },
		"failing":  func(int) (*http.Response, error) { return status(500) },
		"redirect": func(int) (*http.Response, error) { return status(302, "Location", "http://other.test/") },
		"garbage":  func(int) (*http.Response, error) { return nil, errors.New("malformed HTTP response") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := &backEnd{answer: answer}
				f := newFeed(t, b, "")
				f.Start()
				up(t, f, "1")
				b.sleep(10 * time.Minute)
				up(t, f, "2")
				if s := f.Stats(); s.Failing == "" || s.Events != 3 || b.tries < 15 || b.tries > 50 {
					t.Errorf("after %d tries %+v", b.tries, s)
				}
				b.answer = nil
				b.sleep(time.Minute)
				want(t, b.told(), "1 node.started, 2 up ann1, 3 up ann2")
				want(t, b.ids[b.tries-2], b.ids[0])
				want(t, f.Stats().Failing, "")
				f.Leave()
			})
		})
	}
}

func TestRetryAfterIsObeyed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &backEnd{}
		b.answer = func(try int) (*http.Response, error) {
			switch try {
			case 1:
				return status(429, "Retry-After", "300")
			case 2:
				return status(503, "Retry-After", time.Now().Add(600*time.Second).UTC().Format(http.TimeFormat))
			}
			return status(200)
		}
		f := newFeed(t, b, "")
		f.Start()
		b.sleep(time.Hour)
		if b.tries != 3 || b.times[1].Sub(b.times[0]) < 300*time.Second || b.times[2].Sub(b.times[1]) < 599*time.Second {
			t.Errorf("tries at %v", b.times)
		}
		f.Leave()
	})
}

func TestGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &backEnd{answer: func(int) (*http.Response, error) { return status(410) }}
		f := newFeed(t, b, "")
		f.Start()
		b.sleep(time.Hour)
		if err := f.Up(Sender{}, []byte("1"), nil); err != ErrGone {
			t.Errorf("up: %v", err)
		}
		if s := f.Stats(); b.tries != 1 || !s.Gone || s.Events != 0 || s.Bytes != 0 || s.Dropped[DropGone] != 1 {
			t.Errorf("%d tries, %+v", b.tries, s)
		}
		f.Leave()
	})
}

// A request that the back end never takes does not hold up others for ever.
func TestRefusedForTooLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &backEnd{}
		f := newFeed(t, b, "")
		f.Start()
		b.sleep(time.Second)
		b.answer = func(int) (*http.Response, error) {
			if b.ids[len(b.ids)-1] == b.ids[1] {
				return status(500)
			}
			return status(200)
		}
		up(t, f, `"poison"`)
		b.sleep(time.Second)
		up(t, f, "2")
		b.sleep(20 * time.Minute)
		want(t, b.told(), "1 node.started, 3 up ann2")
		want(t, fmt.Sprint(f.Stats().Dropped[DropRefused]), "1")
		f.Leave()
	})
}

// What waits is bounded: first those events give way that a back end can ask for.
func TestRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &backEnd{answer: func(int) (*http.Response, error) { return nil, errors.New("dead") }}
		f := newFeed(t, b, "64KiB")
		f.Start()
		for i := range 10_000 {
			f.Turn(false, fmt.Appendf(nil, "user-%d", i), true)
		}
		s := f.Stats()
		if s.Bytes > 32<<10+100 || s.Dropped[DropFull]+uint64(s.Events) != 10_001 {
			t.Errorf("%+v", s)
		}
		ups := 0
		for f.Up(Sender{Users: []string{"ann"}}, bytes.Repeat([]byte("1"), 1000), nil) == nil {
			ups++
		}
		if s = f.Stats(); ups < 25 || s.Bytes > 64<<10 || s.Busy != 1 {
			t.Errorf("%d messages of clients, then %+v", ups, s)
		}
		b.answer = nil
		b.sleep(time.Minute)
		last := b.got[len(b.got)-1]
		if last.Type != "up" || last.Seq != uint64(10_001+ups) {
			t.Errorf("the loss does not show: %+v", last)
		}
		f.Leave()
	})
}

// A successor goes on with what waits, also with what was on its way.
func TestHandOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &backEnd{answer: func(int) (*http.Response, error) { return nil, errors.New("dead") }}
		old := newFeed(t, b, "")
		old.Start()
		up(t, old, "1")
		old.Turn(false, []byte("bob"), true)
		old.Turn(false, []byte("bob"), false)
		b.sleep(time.Second)
		up(t, old, "2")
		a, z, err := handover.Pair()
		if err != nil {
			t.Fatal(err)
		}
		defer a.Close()
		defer z.Close()
		if err := errors.Join(old.HandOver(a), a.Say(handover.KindEnd, nil)); err != nil {
			t.Fatal(err)
		}
		b.sleep(time.Minute) // the old one tells nothing now
		tries := b.tries
		heir := newFeed(t, b, "")
		for {
			k, record, err := z.Next()
			if err != nil {
				t.Fatal(err)
			}
			if k == handover.KindEnd {
				break
			}
			if err := heir.TakeOver(record); err != nil {
				t.Fatal(err)
			}
		}
		old.Leave()
		b.answer = nil
		heir.Start()
		synctest.Wait() // bob's absence is overdue, and is reported at once
		up(t, heir, "3")
		b.sleep(10 * time.Second)
		want(t, b.told(), "1 node.started, 2 up ann1, 3 user.online bob, 4 up ann2, 5 user.offline bob, 6 up ann3")
		want(t, b.ids[tries], b.ids[0])
		heir.Leave()
	})
}

// A node that stops does not wait for a back end that fails.
func TestCloseWithoutBackEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFeed(t, &backEnd{answer: func(int) (*http.Response, error) { return status(500) }}, "")
		f.Start()
		time.Sleep(time.Minute)
		begin := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if lost := f.Close(ctx); lost != 2 || time.Since(begin) > 0 {
			t.Errorf("lost %d in %s", lost, time.Since(begin))
		}
	})
}

func TestSecrets(t *testing.T) {
	f := func(in string, want int) {
		t.Helper()
		got, err := ParseSecrets([]byte(in))
		if len(got) != want || (err == nil) != (want > 0) {
			t.Errorf("%q: %d secrets, %v", in, len(got), err)
		}
	}
	f(testSecret, 1)
	f("\n"+testSecret+"\r\n"+testSecret+"\n", 2)
	f("", 0)
	f(strings.TrimPrefix(testSecret, "whsec_"), 0)
	f("whsec_c2hvcnQ=", 0)
	f("whsec_***", 0)
}
