package apps

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

func TestPace(t *testing.T) {
	f := func(each int, want uint64) {
		t.Helper()
		r := knob.NewRegistry()
		a := New(r, []string{"shop"}).Of("shop:ann")
		if _, err := r.Set("app.shop.publish_rate_max", "100", "test", ""); err != nil {
			t.Fatal(err)
		}
		for ms := range int64(9996) {
			if a.Publish.Open(ms * 1e6) {
				for range each {
					a.Publish.Take()
				}
			}
		}
		if got := a.Publish.taken.Load(); got != want {
			t.Errorf("%d at a time: %d in 10 s, want %d", each, got, want)
		}
	}
	f(1, 1099)
	f(400, 1200)
}

func TestNames(t *testing.T) {
	s := New(knob.NewRegistry(), []string{"shop", "chat"})
	for name, id := range map[string]uint8{"chat:a:b": 2, "shop:": 1, "shop": 0, "shops:1": 0, ":shop": 0} {
		if s.Of(name) != s.At(id) {
			t.Errorf("%s is not of application %d", name, id)
		}
	}
	for _, names := range [][]string{{"Shop"}, {"a.b"}, {""}, {"a", "a"}} {
		if Check(names) == nil {
			t.Errorf("%q are taken", names)
		}
	}
}
