package journal

import (
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
)

const (
	detailCrashed  = "the previous process did not shut down cleanly"
	detailOOMKills = "; OOM kills since the machine started: "
)

func describeCrash(oomKills int64) string {
	if oomKills == 0 {
		return detailCrashed
	}
	return detailCrashed + detailOOMKills + strconv.FormatInt(oomKills, 10)
}

// countCrashes counts the starts after a crash, and those with an OOM kill since the crash before.
func countCrashes(events []timeline.Event) (crashes int, withOOMKill int64) {
	before := 0
	for _, e := range events {
		rest, crashed := strings.CutPrefix(e.Detail, detailCrashed)
		if !crashed {
			continue
		}
		kills, _ := strconv.Atoi(strings.TrimPrefix(rest, detailOOMKills)) // 0 if there is no count
		if crashes > 0 && kills > before {
			withOOMKill++
		}
		crashes, before = crashes+1, kills
	}
	return crashes, withOOMKill
}

// crashInterval returns the longest time between two successive starts after a crash.
func crashInterval(events []timeline.Event) (longest time.Duration) {
	var last time.Time
	for _, e := range events {
		if !strings.HasPrefix(e.Detail, detailCrashed) {
			continue
		}
		if !last.IsZero() {
			longest = max(longest, e.At.Sub(last))
		}
		last = e.At
	}
	return longest
}
