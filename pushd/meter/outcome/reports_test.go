package outcome

import (
	"fmt"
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

func TestLateBackEndDiffersFromAWrongClock(t *testing.T) {
	f := func(want string, late time.Duration, ages ...time.Duration) {
		t.Helper()
		var m Meter
		var got time.Duration
		for _, age := range ages {
			got = m.Published("shop", "", age, 1)
		}
		var most pushdapi.Series
		for _, s := range m.Failures() {
			if s.Total > most.Total {
				most = s
			}
		}
		if most.Reason != want || got != late {
			t.Errorf("%v: got %q and %v, want %q and %v", ages, most.Reason, got, want, late)
		}
	}
	const s, ms = time.Second, time.Millisecond
	f("", 300*ms, 20*ms, -200*ms, 300*ms)
	f("event_time", 8900*ms, 1100*ms, 3*s, 5*s, 9*s)
	f("behind", 0, 60*s, 60200*ms, 60100*ms)
	f("behind", 0, 50*365*24*time.Hour, 51*365*24*time.Hour)
	f("ahead", 0, -30*s)
	f("behind", 0, 100*ms, 20*s, 20*s) // a queue cannot age its events without a pause

	var m Meter
	m.Published("shop", "", 100*ms, 1)
	m.now += 20 * s
	if late := m.Published("shop", "", 20*s, 1); late != 20*s {
		t.Errorf("after a stall of 20 s, an event is %v late", late)
	}
}
