package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestGoesOnBehindTheLastMessage(t *testing.T) {
	inWorld(t, Options{Pos: "old-7"}, func(w *world) {
		l := w.line()
		if l.query.Encode() != "a=1&gpos=%40&last=old-7&network=other&reports=1&resume=1&waited=0" || l.token != "" {
			t.Errorf("asked %v with token %q", l.query, l.token)
		}
		l.hello(`,"pos":"e-0"`)
		l.say(`{"seq":1,"pos":"e-1","user":"a","data":{"x":1}}`, `{"type":"ping"}`, `{"seq":2,"data":"to all"}`,
			`{"type":"join","group":"g","user":"u"}`, `{"type":"news of a later release","code":7}`)
		w.saw("open", `{"x":1}`, `"to all"`, "u true g")
		if w.Pos() != "e-1" {
			t.Errorf("pos %s", w.Pos())
		}
		l.close(0, "")
		w.saw("lost: connection lost: EOF")
		if l, took := w.next(); took > time.Second || l.query.Get("last") != "e-1" {
			t.Errorf("came back after %v for %v", took, l.query)
		}
	})
}

func TestOnlyABackEndEndsIt(t *testing.T) {
	f := func(code int, most time.Duration) {
		t.Helper()
		inWorld(t, Options{}, func(w *world) {
			l := w.line()
			l.hello("")
			time.Sleep(6 * time.Second) // good
			l.close(code, "word")
			if most != 0 {
				if _, took := w.next(); took > most {
					t.Errorf("%d: came back after %v", code, took)
				}
				return
			}
			e, ok := errors.AsType[*CloseError](<-w.ended)
			if !ok || *e != (CloseError{code, "word"}) {
				t.Errorf("%d: Run returned %v", code, e)
			}
		})
	}
	f(4001, 0)
	for _, code := range []int{4100, 4104, 4107, 4199} {
		f(code, 8*time.Second)
	}
	for _, code := range []int{1000, 1001, 1011, 1012, 3000, 4000, 4002, 4004, 4099, 4200, 4201, 4299, 4999} {
		f(code, time.Second)
	}
}

func TestRefused(t *testing.T) {
	f := func(status int, body, want string) {
		t.Helper()
		w := &world{t: t}
		w.refuse = func() (int, string) { return status, body }
		_, err := dial(t.Context(), w, "http://x", "")
		if err == nil || err.Error() != want {
			t.Errorf("%d %s: %v, want %s", status, body, err, want)
		}
	}
	const closed = "the node closed the connection: "
	f(401, `{"code":"signature","error":"no"}`, closed+"4000 signature: no")
	f(401, `{"code":"expired","error":"no"}`, closed+"4201 expired: no")
	f(403, `{"code":"barred","error":"no"}`, closed+"4001 barred: no")
	f(404, `{"code":"not_found","error":"no"}`, closed+"4002 not_found: no")
	f(503, `{"code":"max_conns","error":"no"}`, closed+"4104 max_conns: no")
	f(503, `{"code":"shadow","error":"no"}`, closed+"4004 shadow: no")
	f(503, `{"code":"draining","error":"no"}`, "draining: no")
	const proxy = ": not from pushd; check the URL and any proxy"
	f(502, `<html>`, "unexpected response 502"+proxy)
	f(200, `{}`, "unexpected response 200"+proxy)
	f(404, `{"code":"FST_ERR_NOT_FOUND","error":"Not Found"}`, "unexpected response 404"+proxy)
	f(404, `{"code":"no_route","message":"no"}`, "unexpected response 404"+proxy)
	f(401, `{"message":"Unauthorized"}`, closed+"4201 a proxy rejected the token")
}

func TestBacksOffFromANodeThatClosesSoonAfterEachHello(t *testing.T) {
	c := New("", Options{})
	longest := func(opened time.Duration, code int) (most time.Duration) {
		tries := c.tries
		for range 1000 {
			c.tries = tries
			retry, _ := c.judge(opened, &CloseError{Code: code})
			most = max(most, retry)
		}
		return most.Round(time.Second)
	}
	for _, want := range []time.Duration{1, 2, 4, 8, 16, 30, 30} {
		if got := longest(time.Second, 1012); got != want*time.Second {
			t.Errorf("at most %v, want %d s", got, want)
		}
	}
	if got := longest(6*time.Second, 1012); got != time.Second {
		t.Errorf("after a good connection at most %v", got)
	}
}

func TestSilence(t *testing.T) {
	inWorld(t, Options{}, func(w *world) {
		l := w.line()
		l.hello("")
		for range 4 {
			time.Sleep(24 * time.Second)
			l.say(`{"type":"ping"}`)
		}
		if sent := l.commands(); len(sent) > 0 {
			t.Errorf("said %v", sent)
		}
		time.Sleep(30 * time.Second)
		if sent := l.commands(); !slices.Equal(sent, []string{`{"type":"ping"}`}) {
			t.Errorf("said %v", sent)
		}
		l.say(`{"type":"pong"}`)
		time.Sleep(58 * time.Second)
		w.saw("open")
		time.Sleep(2 * time.Second)
		w.saw("lost: silence")
	})
	inWorld(t, Options{}, func(w *world) { // no answer at all
		time.Sleep(11 * time.Second)
		w.saw("lost: timed out waiting for the server")
	})
}

func TestDrain(t *testing.T) {
	inWorld(t, Options{}, func(w *world) {
		l := w.line()
		l.hello("")
		l.say(`{"type":"drain","after_ms":1200}`)
		time.Sleep(1200 * time.Millisecond)
		l.say(`{"seq":1,"pos":"e-1","data":"last"}`)
		l.close(1012, "drain")
		w.saw("open", `"last"`, "lost: the node closed the connection: 1012 drain")
	})
}

func TestGaps(t *testing.T) {
	fetched := make(chan bool)
	inWorld(t, Options{Pos: "old-1", OnGap: func(context.Context, Gap) error { <-fetched; return nil }}, func(w *world) {
		fetched = make(chan bool) // of this bubble
		l := w.line()
		l.hello("") // without a position, for a gap follows
		l.close(0, "")
		l, _ = w.next()
		l.hello("")
		l.say(`{"type":"gap","reason":"replay","after":"old-1","pos":"e-4"}`, `{"seq":5,"pos":"e-5","data":5}`)
		if l.query.Get("last") != "old-1" || w.Pos() != "old-1" { // after a restart the gap comes again
			t.Errorf("asked %v, pos %s", l.query, w.Pos())
		}
		l.close(0, "") // what has arrived is not asked for twice
		l, _ = w.next()
		if l.query.Get("last") != "e-5" {
			t.Errorf("asked %v", l.query)
		}
		fetched <- true
		synctest.Wait()
		if w.Pos() != "e-5" {
			t.Errorf("pos %s", w.Pos())
		}
	})
}

func TestAcknowledgesWhatWasHandled(t *testing.T) {
	o := Options{OnMessage: func(ctx context.Context, m Message) error {
		if string(m.Data) == "3" {
			<-ctx.Done()
			return ctx.Err()
		}
		return nil
	}}
	inWorld(t, o, func(w *world) {
		l := w.line()
		l.hello(`,"pos":"e-0"`)
		l.say(`{"pos":"e-1","data":1}`)
		time.Sleep(26 * time.Second)
		l.say(`{"pos":"e-2","data":2}`, `{"pos":"e-3","data":3}`)
		if sent := l.commands(); !slices.Equal(sent, []string{`{"type":"ack","pos":"e-1"}`}) {
			t.Errorf("said %v", sent)
		}
		w.stop()
		if sent := l.commands(); len(sent) != 2 || sent[0] != `{"type":"ack","pos":"e-2"}` {
			t.Errorf("at the end %v", sent)
		}
		if err := <-w.ended; err != context.Canceled || w.Pos() != "e-2" {
			t.Errorf("Run returned %v at %s", err, w.Pos())
		}
	})
}

func TestHandlerThatFails(t *testing.T) {
	bad := errors.New("the disk is full")
	fails := true
	inWorld(t, Options{OnMessage: func(context.Context, Message) error {
		if fails {
			return bad
		}
		return nil
	}}, func(w *world) {
		l := w.line()
		l.hello(`,"pos":"e-0"`)
		l.say(`{"pos":"e-1","data":1}`)
		if err := <-w.ended; err != bad {
			t.Errorf("Run returned %v", err)
		}
		fails = false
		w.run()
		l = w.line()
		l.hello("")
		l.say(`{"pos":"e-1","data":1}`)
		if l.query.Get("last") != "e-0" || w.Pos() != "e-1" {
			t.Errorf("asked %v, then at %s", l.query, w.Pos())
		}
	})
}

func TestSlowHandler(t *testing.T) {
	// It joins a group, whose answer is behind more messages than may wait.
	var w *world
	o := Options{OnMessage: func(ctx context.Context, m Message) error {
		if string(m.Data) == "0" {
			time.Sleep(time.Minute)
			return w.Bind(ctx, "g")
		}
		return nil
	}}
	inWorld(t, o, func(made *world) {
		w = made
		l := w.line()
		l.hello("")
		var told atomic.Int64
		go func() { // ends when all are read
			for n := range 2 * inboxMax {
				l.tell(fmt.Sprintf(`{"pos":"e-%d","data":%d}`, n, n))
				told.Add(1)
			}
		}()
		time.Sleep(50 * time.Second)
		if told.Load() > inboxMax+2 {
			t.Errorf("read %d messages ahead", told.Load())
		}
		time.Sleep(11 * time.Second)
		synctest.Wait()
		if told.Load() != 2*inboxMax {
			t.Errorf("stuck at %d", told.Load())
		}
		if said := l.answer(); !slices.Contains(said, "bind g") {
			t.Errorf("said %v", said)
		}
		if w.Pos() != "e-1999" {
			t.Errorf("handled up to %s", w.Pos())
		}
	})
}

func TestGroups(t *testing.T) {
	inWorld(t, Options{}, func(w *world) {
		told := make(chan string, 10)
		bind := func(group string) {
			go func() { told <- fmt.Sprint(group, " ", w.Bind(w.t.Context(), group)) }()
			synctest.Wait()
		}
		f := func(got []string, want ...string) {
			t.Helper()
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		results := func() (all []string) {
			synctest.Wait()
			for len(told) > 0 {
				all = append(all, <-told)
			}
			return all
		}
		bind("a")
		l := w.line()
		l.hello("")
		bind("b")
		bind("b")
		bind("secret")
		f(results())
		f(l.answer("secret"), "bind a", "bind b", "bind secret")
		f(results(), "a <nil>", "b <nil>", "b <nil>", "secret secret: forbidden: no")

		bind("lost") // its answer is
		l.close(1012, "")
		bind("c")
		w.seen = nil
		l, _ = w.next()
		l.hello("")
		w.saw("open")
		f(l.answer(), "bind a", "bind b", "bind c", "bind lost")
		f(results(), "c <nil>", "lost <nil>")
		w.saw("gap groups[a b]")

		w.Unbind("a")
		w.Unbind("never")
		f(l.answer(), "unbind a")
		l.close(1012, "")
		l, _ = w.next()
		l.hello("")
		w.seen = nil
		l.answer("b") // the new token does not allow it
		w.saw("gap forbidden[b]", "gap groups[c lost]")
	})
}

func TestAddress(t *testing.T) {
	for _, address := range []string{"push.example/connect", "ftp://push.example", "http://", "%"} {
		if err := New(address, Options{}).Run(t.Context()); err == nil {
			t.Errorf("%s is an address", address)
		}
	}
}

func TestTheNodeSaysWhereAndWhen(t *testing.T) {
	inWorld(t, Options{}, func(w *world) {
		l := w.line()
		goes := func(host string) (took time.Duration) {
			l.close(0, "")
			if l, took = w.next(); l.host != host || l.query.Get("a") != "1" {
				t.Errorf("went to %s?%v, want %s", l.host, l.query, host)
			}
			return took
		}
		l.hello("")
		l.say(`{"type":"drain","urls":["http://plain/connect","https://b/connect","https://c/connect"]}`)
		goes("b")
		goes("c")
		l.hello(`,"retry_ms":17000`)
		l.say(`{"type":"ping","ping_ms":200000}`)
		if time.Sleep(200 * time.Second); len(l.commands()) > 0 {
			t.Error("a heartbeat that has grown was taken for silence")
		}
		if took := goes("c"); took != 17*time.Second {
			t.Errorf("came back after %s", took)
		}
		goes("push.example")
	})
}

func TestUp(t *testing.T) {
	inWorld(t, Options{}, func(w *world) {
		l := w.line()
		f := func(then func(), want string) {
			done := make(chan error)
			go func() { done <- w.Up(w.t.Context(), 7) }()
			synctest.Wait()
			then()
			if got := fmt.Sprint(<-done); got != want {
				t.Errorf("%s, want %s", got, want)
			}
		}
		f(func() { l.hello("") }, "not connected")
		f(func() { l.answer() }, "<nil>")
		f(func() { l.answer("") }, "forbidden: no")
		f(func() { l.close(0, "") }, "connection lost: EOF")
	})
}

func TestNextRunRepeatsAFailedGap(t *testing.T) {
	var reasons []string
	failed := errors.New("502")
	onGap := func(_ context.Context, g Gap) error {
		reasons = append(reasons, g.Reason)
		if len(reasons) == 1 {
			return failed
		}
		return nil
	}
	inWorld(t, Options{OnGap: onGap}, func(w *world) {
		w.line().hello(`,"pos":"e-0-1"`)
		w.line().say(`{"type":"gap","reason":"replay"}`) // it has no position, so the node does not repeat it
		if err := <-w.ended; !errors.Is(err, failed) {
			t.Fatalf("Run returned %v", err)
		}
		w.run()
		l := w.line()
		l.hello(`,"pos":"e-0-1"`)
		l.say(`{"pos":"e-0-2","data":1}`)
		time.Sleep(2 * ackDelay)
		same(t, reasons, "replay", "replay")
		if sent := l.commands(); !slices.Contains(sent, `{"type":"ack","pos":"e-0-2"}`) {
			t.Errorf("sent %q", sent)
		}
	})
}
