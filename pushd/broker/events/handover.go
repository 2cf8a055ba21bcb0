package events

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/message/webhook"
)

// feedRecord is a KindEvents record. It has the counters of a feed, one request, or one absence.
//
//handover:record
type feedRecord struct {
	seq      uint64          `handover:"1"`
	sent     uint64          `handover:"2"`
	retries  uint64          `handover:"3"`
	busy     uint64          `handover:"4"`
	dropped  []droppedRecord `handover:"5"`
	requests []requestRecord `handover:"inline"`
	absences []absenceRecord `handover:"inline"`
	app      string          `handover:"30"` // see Config.App
}

//handover:record
type droppedRecord struct {
	reason string `handover:"1"`
	count  uint64 `handover:"2"`
}

// requestRecord is a request that waits.
//
//handover:record
type requestRecord struct {
	id      string    `handover:"10"`
	events  uint32    `handover:"11"`
	at      time.Time `handover:"12,ms"`
	text    []byte    `handover:"13"`
	refused time.Time `handover:"14,ms,omitempty"`
	epoch   string    `handover:"15,omitempty"`
}

// absenceRecord is a user or group whose departure is not reported yet.
//
//handover:record
type absenceRecord struct {
	name  string    `handover:"20"`
	at    time.Time `handover:"21,ms"`
	group bool      `handover:"22"`
}

// HandOver tells a successor all that waits. Until Release nothing is sent that is not on
// its way already; such a request the successor sends again, with the same id.
func (f *Feed) HandOver(l *handover.Link) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.queue.SetState(webhook.Held)
	counters := feedRecord{seq: f.seq, sent: f.queue.Sent, retries: f.queue.Retries, busy: f.queue.Busy}
	for reason, n := range f.queue.Dropped {
		counters.dropped = append(counters.dropped, droppedRecord{reason, n})
	}
	if err := f.put(l, counters); err != nil {
		return err
	}
	for _, r := range slices.Concat(f.waiting, f.aside.requests) {
		saved := requestRecord{id: r.id, epoch: r.epoch, events: r.events, at: r.at, text: r.text, refused: r.refused}
		if err := f.put(l, feedRecord{requests: []requestRecord{saved}}); err != nil {
			return err
		}
	}
	for _, w := range f.away.order {
		if f.away.since[w.name] != w.at {
			continue
		}
		saved := absenceRecord{name: w.text, at: w.at, group: w.group}
		if err := f.put(l, feedRecord{absences: []absenceRecord{saved}}); err != nil {
			return err
		}
	}
	return nil
}

func (f *Feed) put(l *handover.Link, record feedRecord) error {
	record.app = f.App
	var e handover.Enc
	record.Append(&e)
	return l.Put(handover.KindEvents, e)
}

// AppOf is the Config.App of the feed that has written a record.
func AppOf(record []byte) string {
	var saved feedRecord
	_ = saved.Decode(record) // TakeOver reports the error
	return saved.app
}

// Release has a node go on that nobody has succeeded.
func (f *Feed) Release() {
	f.mu.Lock()
	if f.queue.State() == webhook.Held {
		f.queue.SetState(webhook.Serving)
	}
	f.mu.Unlock()
	rouse(f.left)
}

// Leave ends the feed of a node that another process goes on with.
func (f *Feed) Leave() {
	f.mu.Lock()
	f.on = false
	f.mu.Unlock()
	f.halt()
}

// TakeOver reads a record of HandOver, before Start.
func (f *Feed) TakeOver(record []byte) error {
	var saved feedRecord
	if err := saved.Decode(record); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.seq = cmp.Or(saved.seq, f.seq)
	f.queue.Sent += saved.sent
	f.queue.Retries += saved.retries
	f.queue.Busy += saved.busy
	for _, d := range saved.dropped {
		f.queue.Dropped[d.reason] += d.count
	}
	for _, r := range saved.requests {
		f.restoreRequest(r)
	}
	for _, a := range saved.absences {
		w := left{name: name{text: a.name, group: a.group}, at: a.at}
		f.away.since[w.name] = w.at
		f.away.order = append(f.away.order, w)
	}
	return nil
}

func (f *Feed) restoreRequest(saved requestRecord) {
	r := &request{id: saved.id, epoch: saved.epoch, events: saved.events, at: saved.at, text: bytes.Clone(saved.text), refused: saved.refused, lane: allLanes}
	r.closed = true // it may have been sent
	if r.refused.IsZero() {
		f.waiting = append(f.waiting, r)
	} else {
		f.aside.push(r)
	}
	f.queue.Enter(r.events, len(r.text))
}
