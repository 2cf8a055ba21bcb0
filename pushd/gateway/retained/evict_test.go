package retained

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestEvictionOrder(t *testing.T) {
	type step struct {
		group, tail string
		ttl         time.Duration
	}
	// The store holds three values, and a minute passes after each step.
	f := func(what, want string, evicted uint64, steps ...step) {
		t.Helper()
		for _, fromPeer := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				s := newStore(3 * (entryCost + 2))
				for i, step := range steps {
					v := Value{Group: step.group, Tail: append([]byte(nil), step.tail...), Stamp: int64(i), Expires: time.Now().Add(step.ttl)}
					if !fromPeer {
						s.Set(v)
					} else if _, err := s.Merge(v.Append(nil)); err != nil {
						t.Fatal(err)
					}
					time.Sleep(time.Minute)
				}
				got := ""
				for _, group := range strings.Split("abcde", "") {
					if _, ok := s.Get(group); ok {
						got += group
					}
				}
				if got != want || s.Evicted() != evicted {
					t.Errorf("%s: %q remain and %d were evicted, want %q and %d", what, got, s.Evicted(), want, evicted)
				}
			})
		}
	}
	live := func(group string) step { return step{group, "x", time.Hour} }
	brief := func(group string) step { return step{group, "x", time.Second} }
	f("only live values", "cde", 2, live("a"), live("b"), live("c"), live("d"), live("e"))
	f("expired values", "ace", 0, live("a"), brief("b"), live("c"), brief("d"), live("e"))
	f("a renewed value", "bcd", 1, live("a"), brief("b"), live("b"), live("c"), live("d"))
	f("a value that arrives expired", "abc", 0, live("a"), live("b"), live("c"), step{"d", "x", -time.Second})
	f("a cleared value", "acd", 0, live("a"), live("b"), step{"b", "", time.Hour}, live("c"), live("d"))
	f("a value beyond the limit", "a", 1, live("a"), live("b"), step{"b", strings.Repeat("x", 1000), time.Hour})
}
