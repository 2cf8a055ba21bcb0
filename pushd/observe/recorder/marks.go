package recorder

import (
	"fmt"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/diagnosis/record"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
)

// marksQueued limits the marks that wait for the next record.
const marksQueued = 32

// Mark queues a mark for the next record. It never waits, and drops the mark if the queue is full.
func (r *Recorder) Mark(kind, text string) {
	if !r.c.Knobs.On.Get() {
		return
	}
	select {
	case r.marks <- &record.Mark{At: time.Now().UnixMilli(), Kind: kind, Text: text}:
	default:
	}
}

func (r *Recorder) writeMarks() {
	for range len(r.marks) {
		r.mark(<-r.marks, &r.second, &r.long)
	}
}

// changes finds knobs that changed between two records.
type changes struct {
	registry *knob.Registry
	revision uint64
	values   map[string]string
}

func newChanges(r *knob.Registry) *changes {
	c := &changes{registry: r, revision: r.Revision(), values: map[string]string{}}
	for _, k := range r.List() {
		c.values[k.Name] = k.Value
	}
	return c
}

// since returns a mark for each knob that has another value than last time.
func (c *changes) since(now int64) (marks []*record.Mark) {
	revision := c.registry.Revision()
	if revision == c.revision {
		return nil
	}
	c.revision = revision
	for _, k := range c.registry.List() {
		was := c.values[k.Name]
		if k.Value == was {
			continue
		}
		c.values[k.Name] = k.Value
		at := now
		if ms := k.At.UnixMilli(); !k.At.IsZero() && ms <= now {
			at = ms
		}
		text := k.Name + " " + was + " → " + shown(k) + " (" + k.Source
		if k.Why != "" {
			text += ": " + k.Why
		}
		marks = append(marks, &record.Mark{At: at, Kind: record.MarkKnob, Text: text + ")"})
	}
	return marks
}

// shown is a value with its unit.
func shown(k knob.State) string {
	if k.Unit == "" {
		return k.Value
	}
	return k.Value + " " + k.Unit
}

// clockSlack is how far the clock on the wall may stray from the other one in
// a second before it counts as set.
const clockSlack = 500 * time.Millisecond

// clockMark tells of a clock that was set between two records, nil if it was
// not.
func clockMark(before, now *record.Record) *record.Mark {
	by := time.Duration(now.At-before.At-(now.Mono-before.Mono)) * time.Millisecond
	if by.Abs() < clockSlack {
		return nil
	}
	way := "forward"
	if by < 0 {
		way = "back"
	}
	return &record.Mark{At: now.At, Kind: record.MarkClock, Text: fmt.Sprintf("the clock was set %s by %s", way, by.Abs().Round(time.Millisecond))}
}

// trigger says when to look closer.
type trigger struct {
	knobs              *Knobs
	oldest, sched, num int // where they stand in a record
	last               int64
	fired              bool
	before             int64 // number of waits as of the record before
}

// schedMin is the least number of waits for a processor of which a p99 says
// something.
const schedMin = 20

func newTrigger(k *Knobs, s *record.Schema) *trigger {
	return &trigger{knobs: k, oldest: s.Index("oldest"), sched: s.Index("go.sched_p99"), num: s.Index("go.scheds")}
}

// judge returns why a burst is to begin, "" if it is not. Each record of a
// second is judged once.
func (t *trigger) judge(r *record.Record) string {
	waits := r.V[t.num] - t.before
	t.before = r.V[t.num]
	if t.knobs.Burst.Get() == 0 || t.fired && r.Mono-t.last < t.knobs.Every.Get().Milliseconds() {
		return ""
	}
	why := ""
	if ms := r.V[t.oldest]; over(t.knobs.Wait, time.Duration(ms)*time.Millisecond, ms) {
		why = fmt.Sprintf("a message has waited %s in its queue (%s is %s)", time.Duration(ms)*time.Millisecond, t.knobs.Wait.Name(), quantity.FormatDuration(t.knobs.Wait.Get()))
	} else if ns := r.V[t.sched]; waits >= schedMin && over(t.knobs.Sched, time.Duration(ns), ns) {
		why = fmt.Sprintf("goroutines waited %s for a CPU, at p99 over one second (%s is %s)", time.Duration(ns).Round(10*time.Microsecond), t.knobs.Sched.Name(), quantity.FormatDuration(t.knobs.Sched.Get()))
	}
	if why != "" {
		t.fired, t.last = true, r.Mono
	}
	return why
}

// over compares with a threshold of which 0 is none.
func over(k *knob.Duration, is time.Duration, stored int64) bool {
	return stored != record.Missing && k.Get() > 0 && is >= k.Get()
}
