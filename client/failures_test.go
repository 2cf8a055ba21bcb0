package client

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"
)

func TestEarlyTokenIsKeptAndTriedAgain(t *testing.T) {
	var asked atomic.Int64
	inWorld(t, Options{Token: tokens(&asked, nil)}, func(w *world) {
		w.mu.Lock()
		w.refuse = func() (int, string) { return 401, `{"code":"claims","error":"the token's nbf is ahead"}` }
		w.mu.Unlock()
		w.line().close(0, "")
		time.Sleep(10 * time.Second)
		w.mu.Lock()
		w.refuse = nil
		w.mu.Unlock()
		if l, _ := w.next(); l.token != "t1" {
			t.Errorf("token %s, want the first", l.token)
		}
	})
}

func TestRefusedBindIsRepeatedWithANewToken(t *testing.T) {
	var asked atomic.Int64
	inWorld(t, Options{Token: tokens(&asked, nil)}, func(w *world) {
		l := w.line()
		l.hello("")
		f := func(group string, stillRefused []string, want ...string) error {
			t.Helper()
			bound := make(chan error, 1)
			go func() { bound <- w.Bind(w.t.Context(), group) }()
			if said := slices.Concat(l.answer(group), l.answer(), l.answer(stillRefused...)); !slices.Equal(said, want) {
				t.Errorf("said %q, want %q", said, want)
			}
			return <-bound
		}
		if err := f("new", nil, "bind new", "login t2", "bind new"); err != nil {
			t.Error(err)
		}
		err := f("secret", []string{"secret"}, "bind secret", "login t3", "bind secret")
		if e, ok := errors.AsType[*Error](err); !ok || e.Code != "forbidden" {
			t.Errorf("Bind returned %v", err)
		}
	})
}

func TestErrorFramesReachOnError(t *testing.T) {
	reported := make(chan error, 1)
	inWorld(t, Options{OnError: func(err error) { reported <- err }}, func(w *world) {
		w.line().hello("")
		w.line().say(`{"type":"error","code":"group","message":"6 of 70 groups not joined"}`)
		if len(reported) == 0 || (<-reported).Error() != "group: 6 of 70 groups not joined" {
			t.Error("the error was not reported")
		}
	})
}

func TestReconnectAcknowledgesOnlyHandledMessages(t *testing.T) {
	var finished atomic.Bool
	slow := func(context.Context, Message) error {
		for !finished.Load() {
			time.Sleep(time.Second)
		}
		return nil
	}
	inWorld(t, Options{OnMessage: slow}, func(w *world) {
		w.line().hello(`,"pos":"e-0"`)
		w.line().say(`{"seq":1,"pos":"e-1","data":1}`)
		w.line().close(0, "")
		l, _ := w.next()
		if l.query.Get("last") != "e-1" || l.query.Get("ack") != "0" {
			t.Errorf("query %v", l.query)
		}
		l.hello(`,"pos":"e-1"`)
		finished.Store(true)
		time.Sleep(26 * time.Second)
		if sent := l.commands(); !slices.Contains(sent, `{"type":"ack","pos":"e-1"}`) {
			t.Errorf("sent %q", sent)
		}
	})
}

func TestGroupThatARenewalTakesAwayIsAGap(t *testing.T) {
	var asked atomic.Int64
	inWorld(t, Options{Token: tokens(&asked, nil)}, func(w *world) {
		l := w.line()
		l.hello(`,"ttl_ms":20000`)
		go w.Bind(w.t.Context(), "staff") // ends with the answer
		l.answer()
		time.Sleep(10 * time.Second)
		l.commands()
		l.say(`{"type":"ok","ref":2,"ttl_ms":3600000,"left":["staff"]}`)
		for range 3 {
			l.answer("staff")
		}
		w.saw("open", "gap forbidden[staff]")
	})
}

func TestBusyNodeSaysWhenToReturn(t *testing.T) {
	inWorld(t, Options{}, func(w *world) {
		var refusedAt time.Time
		w.mu.Lock()
		w.refuse = func() (int, string) {
			w.mu.Lock()
			defer w.mu.Unlock()
			refusedAt, w.refuse = time.Now(), nil
			return 503, `{"code":"busy","error":"too many clients are logging in","retry_ms":17250}`
		}
		w.mu.Unlock()
		w.line().close(0, "")
		time.Sleep(time.Minute / 3)
		came := w.line().came
		w.mu.Lock()
		defer w.mu.Unlock()
		if pause := came.Sub(refusedAt); pause != 17250*time.Millisecond {
			t.Errorf("the client returned after %v", pause)
		}
	})
}
