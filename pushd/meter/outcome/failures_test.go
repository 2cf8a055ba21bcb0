package outcome

import (
	"fmt"
	"math"
	"net/netip"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestFailuresCountUsersButNotStrangers(t *testing.T) {
	var m Meter
	addr := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}) }
	f := func(want float64, client func(int) Client) {
		t.Helper()
		for range 3 { // the earlier users expire
			m.Sample(m.rotated + periodLength)
		}
		for i := range 1000 {
			m.Refused("connect", "", "malformed", client(i))
		}
		if got := pushdapi.SketchCount(m.Failures()[0].Users); math.Abs(got-want) > 0.4*want {
			t.Errorf("got %v users, want %v", got, want)
		}
	}
	f(1000, func(i int) Client { return Client{User: fmt.Sprint(i)} })
	f(1, func(i int) Client { return Client{User: "roams", Addr: addr(i)} })
	f(0, func(i int) Client { return Client{Addr: addr(i)} })
	m.Admitted(addr(7), "0")
	f(1, func(i int) Client { return Client{Addr: addr(i)} })
	f(1, func(i int) Client { return Client{User: fmt.Sprint("forged", i), Addr: addr(9)} })
	f(256, func(i int) Client { return Client{User: fmt.Sprint("new", i), Addr: addr(i)} })
	for i := range 1000 {
		m.Admitted(addr(7), fmt.Sprint(i))
	}
	f(1000, func(i int) Client { return Client{User: fmt.Sprint(i), Addr: addr(7)} }) // behind a proxy
	f(1, func(i int) Client {                                                         // real users keep getting in
		m.Admitted(addr(7), fmt.Sprint("visitor", i))
		return Client{User: fmt.Sprint("forged", i), Addr: addr(7)}
	})
	f(1000, func(i int) Client { return Client{User: fmt.Sprint("new", i), Addr: addr(7)} }) // no user does
}
