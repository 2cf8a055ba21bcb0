package record

import (
	"os"
	"slices"
	"testing"
	"time"
)

// TestFilesOfReleases opens what a node of each release has written, whole.
func TestFilesOfReleases(t *testing.T) {
	f := func(release, ring string, records int, first, last time.Time, cpu int64) {
		t.Helper()
		var at []time.Time
		var marks []string
		var user int64
		must(t, Scan(os.DirFS("testdata/"+release), Query{Ring: ring, To: 1 << 60}, func(it Item) error {
			switch {
			case it.Damage != "":
				t.Errorf("%s: %s", ring, it.Damage)
			case it.Mark != nil:
				marks = append(marks, it.Mark.Text)
			default:
				at, user = append(at, it.Record.Time().UTC()), it.Record.V[it.Schema.Index("process.user")]
			}
			return nil
		}))
		if len(at) != records || !at[0].Equal(first) || !at[len(at)-1].Equal(last) || user != cpu {
			t.Errorf("%s %s: %d records from %s to %s, at last %d µs of CPU", release, ring, len(at), at[0], at[len(at)-1], user)
		}
		if len(marks) != 10 || !slices.Contains(marks, "queue.messages_max 1024 → 512 messages (fleet r6)") {
			t.Errorf("%s %s: marks %q", release, ring, marks)
		}
	}
	at := func(second, ms int) time.Time {
		return time.Date(2026, 12, 18, 15, 58, second, ms*1e6, time.UTC)
	}
	f("d0b9e33", "1s", 16, at(2, 2), at(17, 0), 273905)
	f("d0b9e33", "10s", 2, at(9, 1), at(17, 0), 273905)
}
