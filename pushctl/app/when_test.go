package app

import (
	"testing"
	"time"
)

func TestParseWhen(t *testing.T) {
	now := time.Date(2026, 11, 28, 14, 10, 0, 0, time.UTC)
	f := func(text, want string) {
		t.Helper()
		got, err := ParseWhen(text, now)
		if s := got.UTC().Format("01-02 15:04:05.999"); err != nil && want != "" || err == nil && s != want {
			t.Errorf("%q is %s, %v; want %s", text, s, err, want)
		}
	}
	f("now", "11-28 14:10:00")
	f("14:03:07", "11-28 14:03:07")
	f("14:03:07.25", "11-28 14:03:07.25")
	f("14:03", "11-28 14:03:00")
	f("23:00", "11-27 23:00:00") // the last one
	f("-5m", "11-28 14:05:00")
	f("-1d", "11-27 14:10:00")
	f("90s ago", "11-28 14:08:30")
	f("yesterday 14:03", "11-27 14:03:00")
	f("yesterday", "11-27 00:00:00")
	f("today 9:00", "11-28 09:00:00")
	f("2026-11-28T14:03", "11-28 14:03:00")
	f("2026-11-20 14:03:01", "11-20 14:03:01")
	f("2026-11-20", "11-20 00:00:00")
	f("2026-11-28T14:03:00+01:00", "11-28 13:03:00")
	f("11-20 14:03", "11-20 14:03:00")
	for _, bad := range []string{"", "soon", "-5", "--5m", "25:00", "14:3:7:9", "-5x", "yesterday noon"} {
		f(bad, "")
	}
}
