package drive

import (
	"bytes"
	"math"
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/metrics/hist"
	"github.com/pushfleet/pushfleet/pushctl/swarm"
)

const (
	// smoothed is the number of messages over which their pauses are averaged.
	smoothed = 16
	// A message is delayed by at most the mean time of twice that many messages, within these limits.
	delayMin = int64(100 * time.Millisecond)
	delayMax = int64(3 * time.Second)
)

// spreader spaces the copies of a message evenly over the average of the last pauses. Copies that arrived together
// would be handled as one batch, which costs a node much less than the messages of independent users. Without the
// average, each short pause that chance leaves in the sample would become a peak of all copies. A burst of many more
// messages than smoothed stays a burst. Guarded by Driver.mu.
type spreader struct {
	clock   swarm.Clock
	started bool
	waiting []copies // in order
	last    int64    // the end of the latest message's time span
	first   int64    // when the first message was due
	added   int64    // messages

	data []byte

	lastLogin int64 // on production's clock
}

// copies is a message that is published total times in a time span, which is in ns since Driver.base.
type copies struct {
	*posted
	due         int64 // without the spreader
	from, to    int64
	sent, total int
	divided     bool
}

func (c *copies) nextDue() int64 { return c.from + (c.to-c.from)*int64(c.sent+1)/int64(c.total) }

func (s *spreader) add(p *teewire.Publish, due int64, total int) {
	if s.added == 0 {
		s.first = due
	}
	meanPause := (due - s.first) / max(s.added, 1)
	s.added++
	latest := due + min(max(2*smoothed*meanPause, delayMin), delayMax)
	from := max(s.last, due)
	s.last = from + max(latest-from, 0)/smoothed
	s.waiting = append(s.waiting, copies{posted: &posted{message: p, left: total}, due: due, from: from, to: s.last, total: total})
}

// divideSpan gives all messages of the first request equal time spans. The copies of a batch would
// otherwise arrive together.
func (s *spreader) divideSpan() {
	first := s.waiting[0]
	if first.divided || first.message.Arrival.Messages <= 1 {
		return
	}
	n := 1
	for n < len(s.waiting) && s.waiting[n].due-first.due < int64(tick) {
		n++
	}
	each := (s.waiting[n-1].to - first.from) / int64(n)
	for i := range n {
		c := &s.waiting[i]
		c.from = first.from + int64(i)*each
		c.to = c.from + each
		c.divided = true
	}
}

// StartMessages lets a driver with Options.Measure publish. Call it once the connections are open: a backlog
// from the time in which they all connected would last into the measurement.
func (d *Driver) StartMessages() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.spreader.started = true
	d.swarm.Rush()
}

// loginSpacing returns the time between the copies of a new connection, which are spread like those of a message.
func (d *Driver) loginSpacing(o *teewire.Open) time.Duration {
	const spanMax = 500 * time.Millisecond
	s := &d.spreader
	if !s.started || o.Joined || o.Proto == push.ProtoPoll {
		return 0
	}
	pause := time.Duration(max(o.At-s.lastLogin, 0))
	s.lastLogin = o.At
	return min(pause, spanMax) / time.Duration(d.opts.Amplify)
}

// spread publishes the copies of a message. One that is not multiplied keeps its time, unless it belongs to a batch.
func (d *Driver) spread(p *teewire.Publish, due int64, total int) {
	if total > 1 || p.Arrival.Messages > 1 {
		d.spreader.add(p, due, total)
		return
	}
	d.publishCopy(&copies{posted: &posted{message: p, left: 1}, total: 1})
}

// publishDue publishes the copies that are due, and returns the time until the next copy.
func (d *Driver) publishDue() time.Duration {
	s, now := &d.spreader, d.now()
	for len(s.waiting) > 0 {
		s.divideSpan()
		c := &s.waiting[0]
		late := now - c.nextDue()
		if late < 0 {
			return time.Duration(-late)
		}
		d.books.late.Record(late)
		if d.publishCopy(c) {
			s.waiting = s.waiting[1:]
		}
	}
	return math.MaxInt64
}

// publishCopy passes the next copy to its sender, and reports whether it was the last.
func (d *Driver) publishCopy(c *copies) (last bool) {
	s, sender, number := &d.spreader, d.messages, c.sent
	c.sent++
	last = c.sent == c.total
	if c.message.Arrival.Messages > 0 {
		d.requests.add(c.posted, number)
		return last
	}
	if len(sender.out) > outBytes {
		d.books.settle(teewire.KindPublish, dropFull)
		return true
	}
	s.data = appendStamped(s.data[:0], c.message.Data, swarmKey, s.clock.Now())
	stamped := *c.message
	stamped.Data = s.data
	sender.out = append(appendMessage(sender.out, &stamped, number), '\n')
	sender.lines++
	if last {
		sender.sent = append(sender.sent, post{last: sender.lines})
	}
	return last
}

// swarmKey names the time stamp that a swarm reads.
const swarmKey = "t"

// appendStamped wraps data in an object with a time stamp. Redacted data is shortened, so
// that the message keeps its size. Other data grows by up to 30 bytes.
func appendStamped(b, data []byte, key string, now int64) []byte {
	start := len(b)
	b = append(append(append(b, `{"`...), key...), `":`...)
	b = strconv.AppendInt(b, now, 10)
	b = append(b, `,"d":`...)
	if bytes.HasPrefix(data, []byte(`"x`)) {
		added := len(b) - start + len("}")
		filler := len(data[1:]) - len(bytes.TrimLeft(data[1:], "x"))
		b = append(b, '"')
		data = data[1+min(added, filler):]
	}
	return append(append(b, data...), '}')
}

// Timing describes a run with Options.Measure. The histograms cover the whole run.
type Timing struct {
	// Latency is from publishing a message to a client reading it. It leaves out clients that read slowly in
	// production, and messages that a client missed while it was away.
	Latency hist.Log
	Late    hist.Log // how far this machine was behind its schedule
	Login   hist.Log // of the connections that began during the tee
	Dialing int64    // connections that the shadow has not responded to yet
}

// Timing may be called at any time.
func (d *Driver) Timing() *Timing {
	t := &Timing{Latency: d.swarm.Latency(false).Kind[0]} // needs the worker's lock, so not under d.mu
	d.mu.Lock()
	defer d.mu.Unlock()
	t.Late = d.books.late
	t.Login = d.books.login
	t.Dialing = int64(len(d.slots)-len(d.free)-len(d.resting.of)) - d.books.sockets
	return t
}
