package capacity

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/pushctl/experiment/drive"
)

// sample holds the counters of the shadow and of the generator at one time.
type sample struct {
	at        time.Time
	stats     *pushdapi.Stats
	resources *pushdapi.Resources
	counts    drive.Counts
	timing    *drive.Timing
	ownCPU    float64 // seconds
}

// fill computes the step's figures for the time between two samples.
func (s *Step) fill(from, to *sample) {
	seconds := to.at.Sub(from.at).Seconds()
	s.fillResources(from.resources, to.resources, seconds)
	s.fillDrops(from, to)
	a, b := &from.counts, &to.counts
	s.Connections, s.ConnectionsMax, s.Loops = b.Sockets, to.stats.Connections.Max, len(to.stats.Loops)+len(to.stats.SilentLoop)
	slow := uint64(b.EndedHere["4100 slow"]) // their messages count as drops
	failed := b.Failed + b.Lost - min(slow, b.Lost)
	s.RefusedPercent = 100 * ratio(failed, failed+uint64(b.Sockets))
	s.Messages = float64(b.Frames-a.Frames) / seconds
	s.Bytes = float64(b.Bytes-a.Bytes) / seconds
	latency, late := to.timing.Latency, to.timing.Late
	latency.Since(&from.timing.Latency)
	late.Since(&from.timing.Late)
	s.Timed = latency.Count()
	s.P50 = float64(latency.Quantile(0.5)) / 1e9
	s.P99 = float64(latency.Quantile(0.99)) / 1e9
	s.P999 = float64(latency.Quantile(0.999)) / 1e9
	s.NodeP99 = to.stats.Latency.P99
	if store := to.stats.Inbox; store != nil {
		s.StoreP99 = max(store.Write.P99, to.stats.StaleSeconds)
	}

	logins := to.timing.Login
	logins.Since(&from.timing.Login)
	s.Logins = float64(logins.Count()) / seconds
	s.LoginP99 = float64(logins.Quantile(0.99)) / 1e9

	g := &s.Generator
	g.CPU = (to.ownCPU - from.ownCPU) / seconds
	g.LateP99 = float64(late.Quantile(0.99)) / 1e9
	opens := b.Dropped[teewire.KindOpen.String()]
	g.Full = opens[drive.DropFull] > 0
	var skipped uint64
	for kind, by := range b.Dropped {
		skipped += by[drive.DropLate] - a.Dropped[kind][drive.DropLate]
	}
	skippedOpens := ratio(opens[drive.DropLate], b.Read[teewire.KindOpen.String()]) // they are missing for the whole step
	g.SkippedPercent = 100 * max(skippedOpens, ratio(skipped, drive.Sum(b.Read)-drive.Sum(a.Read)))
}

func (s *Step) fillResources(a, b *pushdapi.Resources, seconds float64) {
	s.CPU = (b.CPUSeconds - a.CPUSeconds) / seconds
	s.CPULimit = float64(b.Cores)
	s.Quota = b.QuotaCores > 0 && b.QuotaCores < s.CPULimit
	if s.Quota {
		s.CPULimit = b.QuotaCores
	}
	s.Throttled = (b.ThrottledSeconds - a.ThrottledSeconds) / seconds
	s.RunQueue = max(b.RunQueueSeconds-a.RunQueueSeconds, 0) / seconds // threads may have exited
	s.LockWait = (b.LockWaitSeconds - a.LockWaitSeconds) / seconds
	s.GCPercent = 100 * ratio(b.GCSeconds-a.GCSeconds, b.CPUSeconds-a.CPUSeconds)
	s.Memory, s.MemoryLimit = b.MemoryBytes, b.MemoryLimitBytes
}

// fillDrops counts the messages that the shadow dropped or did not accept.
func (s *Step) fillDrops(from, to *sample) {
	a, b := &from.counts, &to.counts
	var dropped, most uint64
	if len(from.stats.SilentLoop)+len(to.stats.SilentLoop) > 0 { // the shadow's sums are incomplete
		dropped = b.Gaps - a.Gaps
	} else {
		for reason, total := range to.stats.DroppedBy {
			switch reason {
			case "duplicate", "coalesced", "closed", "gone": // intended, or the client has left
				continue
			}
			n := total - from.stats.DroppedBy[reason]
			dropped += n
			if n > most {
				most, s.DropReason = n, reason
			}
		}
		before, after := &from.stats.Totals, &to.stats.Totals
		s.BlockedPercent = 100 * ratio(after.WouldWait-before.WouldWait, after.Writes-before.Writes)
	}
	publish := teewire.KindPublish.String()
	for _, reason := range []string{drive.DropRefused, drive.DropLost, drive.DropFull} {
		n := (b.Dropped[publish][reason] - a.Dropped[publish][reason]) * uint64(s.Copies)
		dropped += n
		if n > most {
			most, s.DropReason = n, reason
		}
	}
	s.DropPercent = 100 * ratio(dropped, dropped+b.Frames-a.Frames)
}
