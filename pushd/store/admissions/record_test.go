package admissions

import (
	"fmt"
	"testing"
	"time"
)

func TestStartOfAnAdmission(t *testing.T) {
	join := func(at uint64) change { return change{group: "g", at: at} }
	resume := func(at uint64) change { return change{group: "g", at: at, returning: true} }
	remove := func(at uint64) change { return change{group: "g", at: at, ended: true} }
	f := func(want string, changes ...change) {
		t.Helper()
		var r Record
		r.apply(change{group: "lobby", at: 1}, time.Now(), time.Hour)
		for _, c := range changes {
			r.apply(c, time.Now(), time.Hour)
		}
		got := "none"
		if since, ok := r.Start("g"); ok {
			got = fmt.Sprintf("since %d, certain from %d", since, r.Complete)
		}
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	f("none")
	f("since 5, certain from 1", join(5), join(9), resume(12))
	f("since 9, certain from 9", resume(9))
	f("since 5, certain from 9", resume(9), join(5)) // another node's write came late
	f("none", join(5), remove(7))
	f("none", remove(7), join(5))
	f("since 9, certain from 1", join(5), remove(7), resume(9))
	f("since 9, certain from 1", remove(7), join(9), join(5))
}

func TestEntryIsWrittenAgainBeforeItExpires(t *testing.T) {
	var r Record
	began := time.Unix(1e9, 0)
	f := func(after time.Duration, want bool) {
		t.Helper()
		if got := r.apply(change{group: "g", at: 5 + uint64(after)}, began.Add(after), time.Hour); got != want {
			t.Errorf("after %v, the record has changed: %v", after, got)
		}
	}
	f(0, true)
	f(59*time.Minute, false)
	f(time.Hour, true)
	if since, _ := r.Start("g"); since != 5 {
		t.Errorf("the admission starts at %d", since)
	}
}

func TestFullRecordForgetsTheOldestGroupsAndSaysSo(t *testing.T) {
	var r Record
	for i := range GroupsMax + 1 {
		r.apply(change{group: fmt.Sprint(i), at: uint64(i + 1)}, time.Unix(int64(i), 0), time.Hour)
	}
	_, oldest := r.Start("0")
	_, newest := r.Start(fmt.Sprint(GroupsMax))
	if oldest || !newest || len(r.Groups) > GroupsMax || r.Complete != GroupsMax+1 {
		t.Errorf("%d groups, certain from %d; has the oldest: %v, the newest: %v", len(r.Groups), r.Complete, oldest, newest)
	}
}

func TestRevocationEndsTheEarlierAdmissions(t *testing.T) {
	var r Record
	f := func(c change, rightsEnded int64, want string) {
		t.Helper()
		r.endRevoked(func(string) int64 { return rightsEnded })
		r.apply(c, time.Now(), time.Hour)
		since, ok := r.Start("g")
		if got := fmt.Sprint(since, ok); got != want {
			t.Errorf("after %+v: the start, and whether there is one, are %s, want %s", c, got, want)
		}
	}
	r.apply(change{group: "lobby", at: 1}, time.Now(), time.Hour)
	f(change{group: "g", at: 5}, 0, "5 true")
	f(change{group: "other", at: 7, after: 100}, 100, "5 false")
	f(change{group: "g", at: 9, after: 100}, 100, "9 true")
	f(change{group: "g", at: 12, after: 100}, 100, "9 true")
	f(change{group: "g", at: 15}, 0, "9 true") // the revocation has expired
}
