package traffic

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func row(rows []pushdapi.TrafficRow, name string) (r pushdapi.TrafficRow) {
	if i := slices.IndexFunc(rows, func(r pushdapi.TrafficRow) bool { return r.Name == name }); i >= 0 {
		r = rows[i]
	}
	return r
}

func TestBusyGroupIsFoundAmongManyQuietOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New()
		for tick := range 6000 { // a minute with 20 messages a second to one group, and 1,000 to new ones
			time.Sleep(10 * time.Millisecond)
			for i := range 10 {
				m.Group(fmt.Append(nil, "once:", tick, ".", i))
			}
			if tick >= 500 && tick%5 == 0 {
				m.Group([]byte("busy"))
			}
		}
		rows := m.Rows(pushdapi.TrafficGroups)
		if busy := row(rows, "busy"); math.Abs(busy.Rate.S10-20) > 1 || len(rows) > buckets*ways {
			t.Errorf("%+v, among %d rows", busy, len(rows))
		}
	})
}

func TestSamplerIsExactAtLowRatesAndCloseAtHighRates(t *testing.T) {
	f := func(every time.Duration, tolerance float64, locksMax int) {
		t.Helper()
		const messages = 2_000_000
		var s Sampler
		var sums [2]int // of two users who take turns
		locks := 0
		for i := range messages {
			n := s.Weight(int64(i) * int64(every))
			sums[i%2] += n
			locks += min(n, 1)
		}
		if math.Abs(float64(sums[0])/(messages/2)-1) > tolerance || math.Abs(float64(sums[1])/(messages/2)-1) > tolerance || locks > locksMax {
			t.Errorf("a message every %v: counted %v with %d locks", every, sums, locks)
		}
	}
	f(10*time.Millisecond, 0, 2_000_000)
	f(time.Microsecond, 0.1, 40_000) // more than ten standard deviations
}

func TestTokensBeyondTheLimitShareOneRow(t *testing.T) {
	m := New()
	for i := range rowsMax + 10 {
		m.Published(fmt.Sprint("token-", i), 2)
	}
	m.Published("token-0", 1)
	rows := m.Rows(pushdapi.TrafficTokens)
	if len(rows) != rowsMax+1 || row(rows, otherTokens).Total != 20 || row(rows, "token-0").Total != 3 {
		t.Errorf("%d rows, %+v, %+v", len(rows), row(rows, otherTokens), row(rows, "token-0"))
	}
}

func TestCountingDoesNotAllocate(t *testing.T) {
	m, name := New(), []byte("news")
	if n := testing.AllocsPerRun(100, func() {
		m.Published("shop", 1)
		m.Group(name)
		m.Refused("shop", "scope", "")
		m.Sent(name, "shop", 1)
		m.Closed("shop:ann", "shop", netip.IPv6Loopback())
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
