package storeloss

import (
	"testing"
	"time"
)

func TestLossOutlivesTheRecordsAroundIt(t *testing.T) {
	begin := Stream{First: 100, Last: 199, MaxAge: time.Hour, Now: time.Unix(1e9, 0)}
	older := begin
	older.Metadata = map[string]string{keyLost: "before 200 finding 1", keyGeneration: "2"}
	for name, metadata := range map[string]map[string]string{
		"replacement":        begin.WithGeneration(2),
		"damage":             begin.WithDamage(7),
		"restore":            Rollback(200, begin.Now),
		"an earlier release": older.WithGeneration(2),
	} {
		f := func(after time.Duration, position uint64, want bool) {
			t.Helper()
			s := Stream{Metadata: metadata, First: 5000, Last: 5100, MaxAge: time.Hour, Now: begin.Now.Add(after)}
			if got := s.Lost().NeedsGap(position) || s.RolledBack().NeedsGap(position); got != want {
				t.Errorf("%s: position %d after %v: gap %t, want %t", name, position, after, got, want)
			}
			if again := s.WithGeneration(1); again != nil {
				t.Errorf("%s is recorded again: %v", name, again)
			}
			if want := name == "damage" && after <= time.Hour; s.IsDamaged() != want {
				t.Errorf("%s after %v: damaged is not %t", name, after, want)
			}
		}
		f(time.Hour, 0, true)
		f(time.Hour, 199, true)
		f(time.Hour, 200, false)
		f(2*time.Hour, 0, false)
		f(2*time.Hour, 199, true)
	}
}

func TestOnlyNewLossesAreRecorded(t *testing.T) {
	s := Stream{First: 100, Last: 199, MaxAge: time.Hour, Now: time.Unix(1e9, 0)}
	if s.WithGeneration(1) != nil || s.Lost().NeedsGap(0) {
		t.Error("the first generation is a loss")
	}
	s.Metadata = s.WithGeneration(3)
	s.Metadata = s.WithDamage(7)
	if s.WithGeneration(2) != nil || s.WithGeneration(3) != nil || s.WithDamage(7) != nil {
		t.Error("a known loss is recorded again")
	}
	s.Metadata = map[string]string{keyLost: "before 50 finding 1", keyGeneration: "2"}
	if s.WithGeneration(2) != nil {
		t.Error("an expired loss of an earlier release comes back")
	}
}
