package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// tokens gives t1, t2, … and counts; what is in the map comes in their place.
func tokens(asked *atomic.Int64, others map[int]error) func(context.Context) (string, error) {
	return func(context.Context) (string, error) {
		n := int(asked.Add(1))
		if err, ok := others[n]; ok {
			return "", err
		}
		return fmt.Sprint("t", n, "\n"), nil // as from a file, or Fprintln
	}
}

func TestTokenServesUntilItIsRefused(t *testing.T) {
	var asked atomic.Int64
	inWorld(t, Options{Token: tokens(&asked, nil)}, func(w *world) {
		f := func(l *end, want string) {
			t.Helper()
			if l.token != want {
				t.Errorf("token %s, want %s", l.token, want)
			}
		}
		l := w.line()
		f(l, "t1")
		l.hello("")
		l.close(1012, "")
		l, _ = w.next()
		f(l, "t1") // whoever makes tokens is spared after an outage
		l.close(4201, "expired")
		f(w.line(), "t2") // at once
		w.line().close(4201, "expired")
		if w.count() != 3 {
			t.Error("a new token that has ended already was replaced at once")
		}
		l, _ = w.next()
		f(l, "t3")
		l.hello("")
		time.Sleep(6 * time.Second)
		l.close(4000, "auth") // the keys have changed
		f(w.line(), "t4")
		w.line().close(4000, "auth")
		l, _ = w.next()
		f(l, "t5")
	})
}

func TestWithoutToken(t *testing.T) {
	var asked atomic.Int64
	inWorld(t, Options{Token: tokens(&asked, map[int]error{1: errors.New("no network"), 2: nil})}, func(w *world) {
		time.Sleep(time.Second)
		if err := <-w.ended; err != nil || asked.Load() != 2 {
			t.Errorf("Run returned %v after %d tokens", err, asked.Load())
		}
		w.saw("lost: no network")
	})
	hangs := func(ctx context.Context) (string, error) { <-ctx.Done(); return "late", nil }
	inWorld(t, Options{Token: hangs}, func(w *world) {
		time.Sleep(12 * time.Second)
		w.saw("lost: timed out waiting for the server")
	})
}

func TestNewTokenInTime(t *testing.T) {
	var asked atomic.Int64
	inWorld(t, Options{Token: tokens(&asked, map[int]error{2: errors.New("no network"), 6: nil})}, func(w *world) {
		l := w.line()
		l.hello(`,"ttl_ms":3600000`)
		pings := func(d time.Duration) (said []string) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
				l.tell(`{"type":"ping"}`)
				said = append(said, l.answer("t3")...)
			}
			return slices.DeleteFunc(said, func(s string) bool { return !strings.HasPrefix(s, "login") })
		}
		if said := pings(time.Hour - time.Minute); len(said) > 0 || asked.Load() != 1 {
			t.Errorf("said %v", said)
		}
		if said := pings(time.Minute); !slices.Equal(said, []string{"login t3", "login t4"}) {
			t.Errorf("said %v", said)
		}
		if said := pings(time.Hour); !slices.Equal(said, []string{"login t5"}) {
			t.Errorf("said %v", said)
		}
		pings(time.Hour)
		w.saw("open")
		if err := <-w.ended; err != nil { // who has left meanwhile
			t.Errorf("Run returned %v", err)
		}
	})
}

func TestHTMLInPlaceOfAToken(t *testing.T) {
	page := func(context.Context) (string, error) { return "<!doctype html>\n", nil }
	inWorld(t, Options{Token: page}, func(w *world) {
		w.saw("lost: the token function returned HTML: check the response of your token endpoint")
	})
}

func TestCookieIsRefreshedAfterARefusal(t *testing.T) {
	var asked atomic.Int64
	refresh := func(context.Context) (bool, error) {
		n := asked.Add(1)
		if n == 1 {
			return false, errors.New("502")
		}
		return n < 4, nil
	}
	inWorld(t, Options{RefreshCookie: refresh}, func(w *world) {
		f := func(refreshes int64, lines int) {
			t.Helper()
			if asked.Load() != refreshes || w.count() != lines {
				t.Errorf("%d refreshes and %d connections, want %d and %d", asked.Load(), w.count(), refreshes, lines)
			}
		}
		w.saw("lost: 502")
		l, _ := w.next()
		f(2, 1)
		l.hello(`,"ttl_ms":10000`)
		time.Sleep(10 * time.Second)
		l.close(4201, "expired")
		f(3, 2) // at once
		l = w.reconnect()
		f(3, 3)               // an outage spares the back end
		l.close(4000, "auth") // the jar has dropped the cookie, and the user has left
		if err := <-w.ended; err != nil {
			t.Errorf("Run returned %v", err)
		}
	})
}

// cache is like the SDK of an identity provider: it returns the same token until it is told of a refusal.
func cache(prefix string) func(context.Context) (string, error) {
	var refusals atomic.Int64
	return func(ctx context.Context) (string, error) {
		if TokenRefused(ctx) {
			refusals.Add(1)
		}
		return fmt.Sprint(prefix, refusals.Load()+1), nil
	}
}

func TestCacheLearnsOfARefusedToken(t *testing.T) {
	inWorld(t, Options{Token: cache("t")}, func(w *world) {
		w.line().hello("")
		time.Sleep(6 * time.Second)
		w.line().close(4201, "expired")
		l := w.line()
		l.hello("")
		w.Subscribe("staff", SubscriptionOptions{Token: cache("s")})
		same(t, slices.Concat([]string{l.token}, l.answer("staffs1"), l.answer()), "t2", "bind staffs1", "bind staffs2")
		w.Subscribe("news", SubscriptionOptions{})
		same(t, slices.Concat(l.answer("news"), l.answer(), l.answer()), "bind news", "login t3", "bind news")
	})
}

func TestUnchangedTokenRenewsNothing(t *testing.T) {
	inWorld(t, Options{Token: cache("t")}, func(w *world) {
		l := w.line()
		l.say(`{"type":"hello","ping_ms":9000000,"ttl_ms":3600000}`)
		time.Sleep(time.Hour - time.Second)
		same(t, l.answer(), "login t2")
	})
}

func TestSlowEndpointHasOneRequestForEachRoom(t *testing.T) {
	const rooms = 30
	var calls atomic.Int64
	slow := func(ctx context.Context) (string, error) {
		calls.Add(1)
		select {
		case <-time.After(8 * time.Second):
			return "s", nil
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
	inWorld(t, Options{}, func(w *world) {
		w.mu.Lock()
		w.refuse = func() (int, string) { return 502, "" }
		w.mu.Unlock()
		for i := range rooms {
			w.Subscribe(fmt.Sprint("room", i), SubscriptionOptions{Token: slow, Pos: gpos(1)})
		}
		w.line().close(0, "")
		time.Sleep(17 * time.Second) // a request takes 8 s, and its token serves for 10 s
		if calls.Load() != rooms {
			t.Errorf("%d requests for %d rooms", calls.Load(), rooms)
		}
	})
}
