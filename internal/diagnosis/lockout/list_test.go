package lockout

import (
	"encoding/json"
	"math"
	"testing"
	"time"
)

// fleet has three nodes, whose reports and list pass through JSON.
type fleet struct {
	logs      [3]Log
	list      List
	now       time.Duration
	sources   float64
	connected bool
}

func hash(i int) uint32 { return uint32(i+1) * 0x9e3779b1 }

func refusal(i int) Attempt {
	return Attempt{User: hash(i), Source: hash(i), Kind: "connect", Reason: "expired"}
}

func transfer[T any](t *testing.T, sent T) (received T) {
	text, _ := json.Marshal(sent)
	if err := json.Unmarshal(text, &received); err != nil || len(text) > 64<<10 {
		t.Fatalf("%d bytes: %v", len(text), err)
	}
	return received
}

// expect lets time pass, and compares the number of listed users within a tenth.
func (f *fleet) expect(t *testing.T, after time.Duration, want float64) {
	t.Helper()
	for end := f.now + after; f.now < end; {
		f.now += 5 * time.Second
		var reports []Report
		for i := range f.logs {
			reports = append(reports, transfer(t, f.list.Select(f.logs[i].Report(f.now), func(uint32) bool { return f.connected })))
		}
		f.list = transfer(t, f.list.Next(reports, func(string) float64 { return f.sources }))
	}
	var got float64
	for _, n := range f.list.Count() {
		got += n
	}
	if math.Abs(got-want) > want/10 {
		t.Fatalf("at %v: %v users are listed, want %v", f.now, got, want)
	}
}

func TestUserIsLockedOutUntilAnyNodeAdmitsThem(t *testing.T) {
	for _, users := range []int{10, 200_000} {
		f := fleet{sources: float64(users)}
		for i := range users {
			f.logs[0].Add("shop", refusal(i))
			f.logs[1].Add("shop", refusal(i))
		}
		f.expect(t, 5*time.Second, 0)
		f.expect(t, 2*time.Minute, float64(users))
		for i := range users / 2 {
			f.logs[2].Add("shop", Attempt{User: hash(i)})
		}
		f.expect(t, 5*time.Second, float64(users/2))
		f.expect(t, time.Minute, 0)
		f.expect(t, 2*time.Minute, 0)
		if len(f.list) > 0 {
			t.Errorf("the list still holds %v", f.list)
		}
	}
}

func TestUsersWhoAreServedNeverCount(t *testing.T) {
	var renewing fleet
	staleTab := fleet{connected: true}
	for i := range 50 {
		renewing.logs[0].Add("", refusal(i))
		renewing.logs[1].Add("", Attempt{User: hash(i)})
		renewing.expect(t, 5*time.Second, 0)
		staleTab.logs[0].Add("", refusal(0))
		staleTab.expect(t, 5*time.Second, 0)
	}
}

func TestUserIsStuckWhileTheyReturnWithOnePosition(t *testing.T) {
	f := func(pause time.Duration, progress uint32, want float64) {
		t.Helper()
		var f fleet
		for i := range uint32(3) {
			f.expect(t, pause, 0)
			for _, group := range []uint32{100, 200} {
				f.logs[i].Add("", Attempt{User: 7, Position: group + i*progress, Session: i, Replayed: true})
			}
		}
		f.expect(t, 20*time.Second, want)
		f.expect(t, 30*time.Second, 0)
	}
	f(10*time.Second, 0, 1)
	f(10*time.Second, 1, 0)
	f(0, 0, 0) // three tabs
}

func TestForgedNamesCountByTheirSource(t *testing.T) {
	f := fleet{sources: 1}
	forge := func() {
		for i := range uint32(100_000) {
			f.logs[0].Add("", Attempt{User: i, Source: 9, Reason: "signature"})
		}
	}
	forge()
	f.expect(t, 20*time.Second, 1)
	for i := range 200_000 { // each sampled user now stands for hundreds
		f.logs[1].Add("", Attempt{User: hash(i)})
	}
	forge()
	f.expect(t, 5*time.Second, 8)
}

func TestOneNameFromManySourcesStaysWithinTheLimit(t *testing.T) {
	var l Log
	for source := range uint32(10 * attemptsMax) {
		l.Add("", Attempt{Source: source, Reason: "signature"})
	}
	if n := len(l.Report(0)[""].All); n > attemptsMax {
		t.Errorf("the log has %d attempts", n)
	}
}

func TestOnlyTheClientEndsItsReport(t *testing.T) {
	f := &fleet{connected: true}
	for range 10 {
		f.logs[0].Add("", Attempt{User: hash(1), Kind: "client_connect", Reason: "timeout"})
		f.logs[1].Add("", Attempt{User: hash(1)})
		f.now += 5 * time.Second
		f.list = f.list.Next([]Report{f.logs[0].Report(f.now), f.logs[1].Report(f.now)}, func(string) float64 { return 1 })
	}
	f.expect(t, 20*time.Second, 1)
	f.logs[2].Add("", Attempt{User: hash(1), Confirmed: true})
	f.logs[2].Add("", Attempt{User: hash(1)})
	f.expect(t, 5*time.Second, 0)
}

func TestPageThatKeepsRestartingIsStuckAcrossNodes(t *testing.T) {
	run := func(every time.Duration, want float64) {
		t.Helper()
		f := &fleet{}
		for i := range 8 {
			f.logs[i%3].Add("", Attempt{User: hash(1), Kind: "reconnect", Position: 7, Session: uint32(i), Replayed: true})
			if i < 4 || want == 0 {
				f.expect(t, every, 0)
			}
			if i == 5 && want > 0 {
				f.expect(t, every, want)
			}
		}
		f.expect(t, 30*time.Second, 0)
	}
	run(5*time.Second, 1)
	run(25*time.Second, 0) // a person who navigates
}
