package outcome

import (
	"fmt"
	"net/netip"
	"runtime"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestFloodOfReportsTakesBoundedMemory(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before, m := heap(), new(Meter)
	for i := range 100_000 {
		r := pushdapi.Report{Stage: pushdapi.ReportStages()[i%4], Reason: pushdapi.ReportReasons()[i%5], Client: fmt.Sprintf("%040d", i), ID: fmt.Sprint(i)}
		m.Reported("", "", r)
		m.Reported("", fmt.Sprint("u", i), r)
	}
	if grown, series := heap()-before, len(m.Failures()); grown > 4<<20 || series != 40 {
		t.Errorf("the heap has grown by %d bytes, with %d series", grown, series)
	}
}

func TestOnlyReportsWithAUserAreKeptAndListed(t *testing.T) {
	var m Meter
	r := pushdapi.Report{Stage: pushdapi.StageToken, Reason: "timeout", WaitedMS: 11_000, Client: "shop/4", ID: "ann"}
	m.Reported("", "", r)
	if m.LastReport("ann") != nil || len(m.Attempts(0)) > 0 {
		t.Error("a report without a user counts for one")
	}
	m.Reported("", "ann", r)
	m.Sample(time.Minute)
	if got := m.LastReport("ann"); got == nil || got.AgoSeconds != 60 || len(m.Attempts(0)[""].All) != 1 {
		t.Errorf("got %+v", got)
	}
	m.Sample(reportKept + time.Second)
	if got := m.LastReport("ann"); got != nil {
		t.Errorf("got %+v in the end", got)
	}
}

func TestEventsAreLateOnlyBeyondTheTokensLimit(t *testing.T) {
	f := func(age, allowed, want time.Duration) {
		t.Helper()
		var m Meter
		if got := m.Published("shop", "", age, allowed, 1); got != want || (len(m.Failures()) > 0) != (want > 0) {
			t.Errorf("%v of %v: got %v and %+v, want %v", age, allowed, got, m.Failures(), want)
		}
	}
	const s = time.Second
	f(3*s, time.Minute, 0)
	f(-30*s, s, 0)
	f(3*s, 2*s, 3*s)
	f(48*time.Hour, s, time.Hour)
	f(57*365*24*time.Hour, s, 0) // seconds in place of milliseconds
}

// usersOf returns the number of users in the series of a kind and a reason.
func usersOf(m *Meter, kind, reason string) (n int) {
	for _, s := range m.Failures() {
		if s.Kind == kind && s.Reason == reason {
			n += len(s.Users)
		}
	}
	return n
}

func TestSampleShowsAWrongFleetOrUser(t *testing.T) {
	fleet := func(names ...string) *Meter { return &Meter{Fleet: func() []string { return names }} }
	f := func(asking, told *Meter, user, want string) {
		t.Helper()
		told.Reported("", user, pushdapi.Report{Stage: pushdapi.StageOpen, Sample: asking.AskForSample("ann")})
		attempts := told.Attempts(0)[""].All
		if len(attempts) != 1 || attempts[0].Reason != want || attempts[0].Confirmed != (want == "") {
			t.Errorf("got %+v, want %q", attempts, want)
		}
	}
	f(fleet("a", "b"), fleet("b"), "ann", "")
	f(fleet(), fleet("b"), "ann", "")
	f(fleet("a"), fleet("b"), "ann", pushdapi.WrongFleet)
	f(fleet("a"), fleet("a"), "bob", pushdapi.WrongUser)
}

func TestSamplesAreLimited(t *testing.T) {
	var m Meter
	asked := func() (n int) {
		for range 1000 {
			n += min(1, len(m.AskForSample("ann")))
		}
		return n
	}
	first := asked()
	m.Sample(2 * time.Second)
	if second := asked(); first != sampleBurst || second != 10 {
		t.Errorf("asked for %d samples, and for %d after 2 s", first, second)
	}
}

func TestNamesThatNobodyVouchesForAreNoUsers(t *testing.T) {
	var m Meter
	client := func(name string, i int) Client {
		return Client{Addr: netip.AddrFrom4([4]byte{198, 18, 0, byte(i)}), User: fmt.Sprint(name, i)}
	}
	for i := range 30 {
		m.Admitted(client("own", i).Addr, client("own", i).User)
	}
	for i := range 30 {
		m.Refused(pushdapi.RequestConnect, "", "signature", client("foreign", i))
		m.Refused(pushdapi.RequestConnect, "", "claims", client("foreign", i+100))
	}
	if usersOf(&m, pushdapi.RequestConnect, "signature")+usersOf(&m, pushdapi.RequestConnect, "claims") > 0 || len(m.Attempts(0)) > 0 ||
		usersOf(&m, pushdapi.RequestUnverified, "signature") != 30 {
		t.Errorf("got %+v", m.Failures())
	}
	for i := range 30 {
		m.Refused(pushdapi.RequestConnect, "", "signature", client("own", i))
	}
	if got := usersOf(&m, pushdapi.RequestConnect, "signature"); got < 27 { // a login may displace another
		t.Errorf("%d of 30 known users count", got)
	}
}
