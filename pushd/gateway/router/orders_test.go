package router

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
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
		must(nil, o.Give(&Order{User: "ann", Left: time.Minute}), o.Give(&Order{User: "ann", Group: "news", In: true}), o.Give(&Order{User: "ann", Group: "staff", In: true}))
		f(0, true, false, "news", "staff")
		must(nil, o.Give(&Order{User: "ann", Group: "staff", In: false}))
		f(time.Minute, false, true, "news")
		must(nil, o.Give(&Order{User: "ann", Left: time.Hour}), o.Give(&Order{User: "ann", Left: 0}))
		f(0, false, true, "news")
		f(time.Hour, false, false) // orders.ttl

		if _, err := reg.SetMany(map[string]string{"orders.max": "2", "orders.ttl": "1m"}, "test", ""); err != nil {
			t.Fatal(err)
		}
		must(nil, o.Give(&Order{User: "ann", Group: "a", In: true}), o.Give(&Order{User: "bob", Group: "a", In: true}), o.Give(&Order{User: "bob", Group: "a", In: false}))
		must(ErrOrders, o.Give(&Order{User: "ann", Group: "b", In: true}), o.Give(&Order{User: "carl", Left: time.Second}))
		time.Sleep(time.Minute)
		must(nil, o.Give(&Order{User: "ann", Group: "b", In: true}), o.Give(&Order{User: "carl", Left: time.Minute}))
		if len(o.users) != 2 || o.count.Load() != 2 {
			t.Errorf("%d orders about %d users are left, want 2", o.count.Load(), len(o.users))
		}
	})
}

func TestApplicationsAndLogoutsHaveTheirOwnQuotas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reg := knob.NewRegistry()
		k := NewKnobs(reg)
		o := &Orders{knobs: &k, apps: apps.New(reg, []string{"shop", "chat"}), users: map[string][]order{}}
		limit := func(n string) {
			if _, err := reg.Set("orders.max", n, "test", ""); err != nil {
				t.Fatal(err)
			}
		}
		f := func(given Order, want error, full ...string) {
			t.Helper()
			given.Left = time.Minute
			if err := o.Give(&given); err != want || !slices.Equal(o.FullQuotas(), full) {
				t.Errorf("%+v: got %v and %q, want %v and %q", given, err, o.FullQuotas(), want, full)
			}
		}
		limit("1")
		const logouts = "logouts of shop"
		f(LoginBan("shop:ann", 1), nil)
		f(LoginBan("shop:bob", 1), ErrOrders, logouts)
		f(Order{User: "shop:bob"}, nil, logouts)
		f(LoginBan("chat:ann", 1), nil, logouts)
		f(Order{User: "ann", Group: "chat:staff"}, nil, logouts)
		f(Order{User: "ann"}, nil, logouts)
		f(Order{User: "undeclared:ann"}, ErrOrders, "bans and membership overrides", logouts)
		time.Sleep(time.Minute)
		f(Order{User: "shop:bob"}, nil) // The problems end when the orders have expired.
		f(LoginBan("shop:bob", 1), nil)
		limit("0")
		f(LoginBan("shop:bob", 1), nil) // An order in force can always be renewed.
	})
}
