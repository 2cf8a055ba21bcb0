package stats

import (
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
	"github.com/pushfleet/pushfleet/pushd/meter/msclock"
)

// waitLeast is the wait in seconds of a queue that has formed in this instant.
const waitLeast = 0.001

// Wait returns the age in seconds at which a connection gets its messages now, wherever they wait: in the fleet, before
// the queue, in the queue or in the socket. It is 0 if nothing is queued and the messages are on time. i is the index
// of a window, and now the ms clock.
//
// Each candidate is the age of one message. A sum of the delays would be too high, because the queue and the socket
// hold different messages, which wait at the same time.
func (src *Source) Wait(slot uint32, i int, now uint32) float64 {
	c := src.Cols
	wait := float64(src.UnreadAgeMS(slot, now)) / 1000
	queued := atomic.LoadUint32(&c.Queued[slot]) > 0
	if queued {
		wait = max(wait, waitLeast, src.oldestSeconds(slot, now))
	}
	if win := c.window(slot); win != 0 && c.Win[win-1].Recent(i, now) {
		wait = max(wait, c.Service[win-1].LatestAge(i))
	}
	if !queued && wait < pushdapi.Timely.Seconds() {
		return 0
	}
	return wait
}

func (src *Source) oldestSeconds(slot, now uint32) float64 {
	if src.Oldest == nil {
		return 0
	}
	at, waits := src.Oldest(slot)
	if !waits {
		return 0
	}
	return float64(msclock.Since(now, at)) / 1000
}

// Measured puts a wait in the form of the API.
func Measured(seconds float64) pushdapi.Estimate {
	if seconds == 0 {
		return Estimate(decay.Estimate{})
	}
	return Estimate(decay.Estimate{State: decay.Known, Seconds: seconds, Low: seconds, High: seconds})
}

// scanWaits ranks the connections that have a queue, or whose latest messages were late. scanLate ranks the
// connections that are late only in their socket.
func (s *Scanner) scanWaits(src uint32, c *Columns, anyQueue bool) {
	from, now := &s.srcs[src], uint32(s.now)
	rank := func(slot uint32) {
		e := entry{src: src, slot: slot, win: c.window(slot), score: s.waitScore(src, slot)}
		if e.score > s.rank.threshold() {
			s.offer(e)
		}
	}
	if anyQueue {
		eachQueued(c, func(slot, _ uint32) { rank(slot) })
	}
	blocks(c.WinUsed.Load(), func(first, end uint32) {
		least := max(pushdapi.Timely.Seconds(), floatOf(s.rank.threshold()))
		for win := first; win < end; win++ {
			if c.Service[win].LatestAge(s.win) < least {
				continue
			}
			owner := atomic.LoadUint32(&c.Owner[win])
			if owner != 0 && atomic.LoadUint32(&c.Queued[owner-1]) == 0 && !from.isLate(owner-1, now) {
				rank(owner - 1)
			}
		}
	})
}

// scanLosses ranks by the rate of lost messages.
func (s *Scanner) scanLosses(src uint32, c *Columns) {
	blocks(c.WinUsed.Load(), func(first, end uint32) {
		for win := first; win < end; win++ {
			rate := c.Service[win].LostRate(&c.Win[win], s.win, uint32(s.now))
			if rate == 0 || rate <= s.leastRate() {
				continue
			}
			if owner := atomic.LoadUint32(&c.Owner[win]); owner != 0 {
				s.offer(entry{score: floatScore(rate), src: src, slot: owner - 1, win: win + 1})
			}
		}
	})
}

// Service returns the measure of a connection. snap is a snapshot of its windows as of now, and ageMS its age.
func (src *Source) Service(slot uint32, snap *decay.Snapshot, now, ageMS uint32) *pushdapi.Service {
	c := src.Cols
	var owed, lost, age [3]float64
	if win := c.window(slot); win != 0 {
		measured, queued := c.Service[win-1].Load(), float64(atomic.LoadUint32(&c.Queued[slot]))
		for i := range owed {
			fill := decay.Fill(i, ageMS)
			lost[i] = measured.LostRate(&c.Win[win-1], i, now) / fill
			growth := (queued/fill - snap.Level[i]) / decay.Tau(i) // of the queue
			owed[i] = max(0, snap.Out[i]+lost[i]+growth)
			if c.Win[win-1].Recent(i, now) {
				age[i] = float64(measured.Age[i])
			}
		}
	}
	return &pushdapi.Service{Owed: Windows(owed), Delivered: Windows(snap.Out), Lost: Windows(lost), Age: Windows(age), Handled: Windows(c.Handled(slot))}
}
