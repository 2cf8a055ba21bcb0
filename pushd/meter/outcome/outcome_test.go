package outcome

import (
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func user(i int) Client { return Client{Addr: netip.MustParseAddr("192.0.2.1"), User: strconv.Itoa(i)} }

func TestCountsExpire(t *testing.T) {
	var m Meter
	m.Succeeded("connect", "shop")
	m.Refused("connect", "shop", "expired", user(1))
	m.Refused("connect", "shop", "signature", user(2))
	m.Sample(periodLength)
	m.Refused("connect", "shop", "signature", user(2))
	want := pushdapi.Outcome{Request: "connect", App: "shop", Total: 4, RefusedTotal: 3, Succeeded: 1, Refused: 3, Clients: 2, Users: 2, Reason: "signature", Source: "192.0.2.1"}
	want.Streak, want.StreakReason = []uint16{Client{User: "1"}.bit(), Client{User: "2"}.bit()}, "signature"
	slices.Sort(want.Streak)
	if got := m.Sample(periodLength)[0]; !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
	m.Sample(2 * periodLength)
	want = pushdapi.Outcome{Request: "connect", App: "shop", Total: 4, RefusedTotal: 3, Streak: want.Streak, StreakReason: "signature"}
	if got := m.Sample(3 * periodLength)[0]; !reflect.DeepEqual(got, want) {
		t.Errorf("after 20 s: %+v", got)
	}
	if n := testing.AllocsPerRun(10, func() { m.Succeeded("connect", "shop") }); n > 0 {
		t.Errorf("a success makes %v allocations", n)
	}
}

func TestManyClientsAreEstimated(t *testing.T) {
	var s clientSet
	for i := range 100_000 {
		s.add(user(i).bit())
	}
	if n := unionSize(&s, nil); n < 98_000 || n > 102_000 {
		t.Errorf("got %d, want about 100,000", n)
	}
}
