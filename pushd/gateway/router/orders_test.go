package router

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/knob"
)

func TestOrders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reg := knob.NewRegistry()
		k := NewKnobs(reg)
		o := &Orders{knobs: &k, users: map[string][]order{}}
		f := func(after time.Duration, barred, out bool, groups ...string) {
			t.Helper()
			time.Sleep(after)
			if o.Barred("ann") != barred || o.KeptOut([]string{"bob", "ann"}, "staff") != out || !slices.Equal(o.Groups("ann"), groups) {
				t.Errorf("barred %v, out %v, groups %v; want %v, %v, %v",
					o.Barred("ann"), o.KeptOut([]string{"bob", "ann"}, "staff"), o.Groups("ann"), barred, out, groups)
			}
		}
		must := func(want error, errs ...error) {
			t.Helper()
			for _, err := range errs {
				if err != want {
					t.Errorf("%v, want %v", err, want)
				}
			}
		}
		f(0, false, false)
		must(nil, o.Bar("ann", time.Minute), o.Member("ann", "news", true), o.Member("ann", "staff", true))
		f(0, true, false, "news", "staff")
		must(nil, o.Member("ann", "staff", false))
		f(time.Minute, false, true, "news")
		must(nil, o.Bar("ann", time.Hour), o.Bar("ann", 0))
		f(0, false, true, "news")
		f(time.Hour, false, false) // orders.ttl

		if _, err := reg.SetMany(map[string]string{"orders.max": "2", "orders.ttl": "1m"}, "test", ""); err != nil {
			t.Fatal(err)
		}
		must(nil, o.Member("ann", "a", true), o.Member("bob", "a", true), o.Member("bob", "a", false))
		must(ErrOrders, o.Member("ann", "b", true), o.Bar("carl", time.Second))
		time.Sleep(time.Minute)
		must(nil, o.Member("ann", "b", true), o.Bar("carl", time.Minute))
		if len(o.users) != 2 || o.count.Load() != 2 {
			t.Errorf("%d orders about %d users are left, want 2", o.count.Load(), len(o.users))
		}
	})
}
