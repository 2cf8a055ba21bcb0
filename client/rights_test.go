package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

type tokenFunc = func(context.Context) (string, error)

// inTurn returns a token function that calls each of some functions once, and the last one ever after.
func inTurn(sources ...tokenFunc) tokenFunc {
	var calls atomic.Int64
	return func(ctx context.Context) (string, error) { return sources[min(int(calls.Add(1)), len(sources))-1](ctx) }
}

// giving returns a token function that takes some time.
func giving(token string, delay time.Duration) tokenFunc {
	return func(ctx context.Context) (string, error) {
		select {
		case <-time.After(delay):
			return token, nil
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}

func failing(context.Context) (string, error) { return "", errors.New("500") }

// guard plays a node for so long. A token lists its groups, as in "a+b". The node refuses the token "forged", and
// takes the token "old" for one from before a removal.
func (e *end) guard(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		for _, text := range e.commands() {
			var c command
			json.Unmarshal([]byte(text), &c)
			token, result := cmp.Or(c.Token, e.token), `"type":"ok"`
			switch {
			case c.Type == "login" && token == "forged":
				result = `"type":"error","code":"login"`
			case c.Type == "login":
				e.token = token
			case c.Type != "bind":
			case len(token) > 8<<10 || strings.Contains(token, "\n"):
				result = `"type":"error","code":"bad_field"`
			case token == "old":
				result = `"type":"error","code":"group","reason":"removed"`
			case !slices.Contains(strings.Split(token, "+"), c.Group):
				result = `"type":"error","code":"forbidden"`
			}
			e.say(fmt.Sprintf(`{%s,"ref":%d}`, result, c.Ref))
		}
	}
}

// outcome returns "joined", "pending", or the code of the final refusal.
func outcome(s *Subscription) string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Millisecond)
	defer cancel()
	err := s.Ready(ctx)
	if refusal, ok := errors.AsType[*Error](err); ok {
		return refusal.Code
	} else if err != nil {
		return "pending"
	}
	return "joined"
}

func ignore(error) {}

var noTokens = []string{" \n", "<!doctype html>\n<p>", "Bad\nGateway", "a+" + strings.Repeat("x", 8<<10)}

func TestOnlyANewAcceptedTokenRefusesAGroup(t *testing.T) {
	f := func(want string, sources ...tokenFunc) {
		t.Helper()
		inWorld(t, Options{Token: inTurn(slices.Insert(sources, 0, giving("none", 0))...), OnError: ignore}, func(w *world) {
			w.line().hello("")
			s := w.Subscribe("a", SubscriptionOptions{})
			w.line().guard(time.Minute)
			same(t, []string{outcome(s)}, want)
		})
	}
	f("joined", failing, failing, giving("a", 0))
	f("joined", giving("forged", 0), giving("forged", 0), giving("a", 0))
	f("joined", giving("a", 12*time.Second))
	f("pending", failing)
	f("forbidden", failing, giving("b", 0))
	f("forbidden", giving("none", 0))
	for _, text := range noTokens {
		f("joined", giving(text, 0), giving("a", 0))
	}
}

func TestTokenFromBeforeARefusalDoesNotDecide(t *testing.T) {
	inWorld(t, Options{Token: inTurn(giving("none", 0), giving("a", time.Second), giving("a+b", time.Second))}, func(w *world) {
		w.line().hello("")
		a := w.Subscribe("a", SubscriptionOptions{})
		w.line().guard(500 * time.Millisecond)
		b := w.Subscribe("b", SubscriptionOptions{})
		w.line().guard(5 * time.Second)
		same(t, []string{outcome(a), outcome(b)}, "joined", "joined")
	})
}

func TestMalformedSubscriptionTokenIsReplaced(t *testing.T) {
	for _, text := range noTokens {
		inWorld(t, Options{OnError: ignore}, func(w *world) {
			w.line().hello("")
			s := w.Subscribe("a", SubscriptionOptions{Token: inTurn(giving(text, 0), func(ctx context.Context) (string, error) {
				return map[bool]string{true: "a", false: text}[TokenRefused(ctx)], nil
			})})
			w.line().guard(5 * time.Second)
			same(t, []string{outcome(s)}, "joined")
		})
	}
}

func TestRequestThatIsTooLargeGetsANewToken(t *testing.T) {
	inWorld(t, Options{Token: cache("t"), OnError: ignore}, func(w *world) {
		w.line().close(4002, "bad_request")
		l, _ := w.next()
		same(t, []string{l.token}, "t2")
	})
}

func TestInvitationWhileOffline(t *testing.T) {
	f := func(o Options, before, after tokenFunc) {
		t.Helper()
		o.OnError = ignore
		inWorld(t, o, func(w *world) {
			l := w.line()
			l.hello("")
			w.Subscribe("a", SubscriptionOptions{Token: before})
			l.answer()
			l.say(`{"type":"position","group":"a","gpos":"` + gpos(1) + `"}`)
			l.close(1012, "")
			w.Subscribe("a", SubscriptionOptions{Token: after})
			l, _ = w.next()
			l.hello(`,"subscribed":[0]`)
			l.say(`{"type":"gap","reason":"removed","group":"a"}`)
			l.guard(5 * time.Second)
			if w.group("a") == nil {
				t.Error("the invitation was lost")
			}
			l.say(`{"type":"gap","reason":"removed","group":"a"}`)
			if w.group("a") != nil {
				t.Error("the invitation has outlasted the next removal")
			}
		})
	}
	f(Options{}, giving("old", 0), giving("a", 0))
	f(Options{Token: inTurn(giving("old", 0), giving("a", 0))}, nil, nil)
}

func TestSubscribeRightAfterCloseGetsTheLastValue(t *testing.T) {
	inWorld(t, Options{}, func(w *world) {
		l := w.line()
		l.hello("")
		s := w.Subscribe("a", SubscriptionOptions{})
		l.answer()
		for range 50 { // the unbind races with the new subscription
			s.Close()
			s = w.Subscribe("a", SubscriptionOptions{})
			if sent := strings.Join(l.commands(), " "); !strings.Contains(sent, `"unbind"`) && !strings.Contains(sent, `"last":true`) {
				t.Fatalf("a member gets no last value for %s", sent)
			}
		}
	})
}

func TestRefusedGroupsShareConnectionTokens(t *testing.T) {
	f := func(room tokenFunc, most int64) {
		t.Helper()
		var calls atomic.Int64
		source := inTurn(giving("none", 0), giving("forged", 0))
		counted := func(ctx context.Context) (string, error) { calls.Add(1); return source(ctx) }
		inWorld(t, Options{Token: counted, OnError: ignore}, func(w *world) {
			w.line().hello("")
			for i := range 30 {
				w.Subscribe(fmt.Sprint("room", i), SubscriptionOptions{Token: room})
			}
			w.line().guard(time.Minute)
			if calls.Load() > most {
				t.Errorf("%d requests for connection tokens, want at most %d", calls.Load(), most)
			}
		})
	}
	f(giving("forged", 0), 1)
	f(nil, 20)
}

func TestProxyAndTokenFailuresReachOnError(t *testing.T) {
	reports := make(chan string, 100)
	inWorld(t, Options{Token: inTurn(failing, giving("t", 0)), OnError: func(err error) { reports <- err.Error() }}, func(w *world) {
		w.mu.Lock()
		w.refuse = func() (int, string) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.refuse = nil
			return 414, "<html>"
		}
		w.mu.Unlock()
		w.next()
		if len(reports) != 2 {
			t.Fatalf("%d reports, want 2", len(reports))
		}
		same(t, []string{<-reports, <-reports}, "500", "unexpected response 414: not from pushd; check the URL and any proxy")
	})
}
