package events

import (
	"bytes"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// Fields of a count of dropped events.
const (
	fieldDropReason = 1
	fieldDropCount  = 2
)

// Fields of a KindEvents record.
const (
	fieldSeq            = 1
	fieldSent           = 2
	fieldRetries        = 3
	fieldBusy           = 4
	fieldDropped        = 5
	fieldRequestID      = 10
	fieldRequestEvents  = 11
	fieldRequestAt      = 12
	fieldRequestText    = 13
	fieldRequestRefused = 14
	fieldEventText      = 20
	fieldEventAt        = 21
	fieldEventGroup     = 22
)

// HandOver tells a successor all that waits. Until Release nothing is sent that is not on
// its way already; such a request the successor sends again, with the same id.
func (f *Feed) HandOver(l *handover.Link) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.held = true
	var e handover.Enc
	e.Uint(fieldSeq, f.seq)
	e.Uint(fieldSent, f.stats.Sent)
	e.Uint(fieldRetries, f.stats.Retries)
	e.Uint(fieldBusy, f.stats.Busy)
	for reason, n := range f.stats.Dropped {
		var d handover.Enc
		d.Text(fieldDropReason, reason)
		d.Uint(fieldDropCount, n)
		e.Bytes(fieldDropped, d)
	}
	if err := f.put(l, e); err != nil {
		return err
	}
	for _, r := range slices.Concat(f.waiting, f.aside.requests) {
		var e handover.Enc
		e.Text(fieldRequestID, r.id)
		e.Uint(fieldRequestEvents, uint64(r.events))
		e.Int(fieldRequestAt, r.at.UnixMilli())
		e.Bytes(fieldRequestText, r.text)
		if !r.refused.IsZero() {
			e.Int(fieldRequestRefused, r.refused.UnixMilli())
		}
		if err := f.put(l, e); err != nil {
			return err
		}
	}
	for _, w := range f.away.order {
		if f.away.since[w.name] != w.at {
			continue
		}
		var e handover.Enc
		e.Text(fieldEventText, w.text)
		e.Int(fieldEventAt, w.at.UnixMilli())
		if w.group {
			e.Uint(fieldEventGroup, 1)
		}
		if err := f.put(l, e); err != nil {
			return err
		}
	}
	return nil
}

// fieldApp says in each record of which feed it is.
const fieldApp = 30

func (f *Feed) put(l *handover.Link, e handover.Enc) error {
	e.Text(fieldApp, f.App)
	return l.Put(handover.KindEvents, e)
}

// AppOf is the Config.App of the feed that has written a record.
func AppOf(record []byte) string {
	for v := handover.Read(record); v.Next(); {
		if v.Num == fieldApp {
			return v.Text()
		}
	}
	return ""
}

// Release has a node go on that nobody has succeeded.
func (f *Feed) Release() {
	f.mu.Lock()
	f.held = false
	f.mu.Unlock()
	rouse(f.wake)
	rouse(f.left)
}

// Leave ends the feed of a node that another process goes on with.
func (f *Feed) Leave() {
	f.mu.Lock()
	f.on = false
	f.mu.Unlock()
	f.end()
	f.running.Wait()
}

// TakeOver reads a record of HandOver, before Start.
func (f *Feed) TakeOver(record []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	var r request
	var w left
	v := handover.Read(record)
	for v.Next() {
		switch v.Num {
		case fieldSeq:
			f.seq = v.Uint
		case fieldSent:
			f.stats.Sent = v.Uint
		case fieldRetries:
			f.stats.Retries = v.Uint
		case fieldBusy:
			f.stats.Busy = v.Uint
		case fieldDropped:
			if err := f.takeDropped(v.Raw); err != nil {
				return err
			}
		case fieldRequestID:
			r.id = v.Text()
		case fieldRequestEvents:
			r.events = uint32(v.Uint)
		case fieldRequestAt:
			r.at = time.UnixMilli(v.Int())
		case fieldRequestText:
			r.text = bytes.Clone(v.Raw)
		case fieldRequestRefused:
			r.refused = time.UnixMilli(v.Int())
		case fieldEventText:
			w.text = v.Text()
		case fieldEventAt:
			w.at = time.UnixMilli(v.Int())
		case fieldEventGroup:
			w.group = true
		default:
			v.Skip()
		}
	}
	switch {
	case r.id != "":
		r.closed = true // it may have been sent
		if r.refused.IsZero() {
			f.waiting = append(f.waiting, &r)
		} else {
			f.aside.push(&r)
		}
		f.stats.Bytes += int64(len(r.text))
		f.stats.Count(r.events, 0)
	case w.text != "":
		f.away.since[w.name] = w.at
		f.away.order = append(f.away.order, w)
	}
	return v.Err
}

func (f *Feed) takeDropped(record []byte) error {
	var reason string
	d := handover.Read(record)
	for d.Next() {
		switch d.Num {
		case fieldDropReason:
			reason = d.Text()
		case fieldDropCount:
			f.stats.Dropped[reason] += d.Uint
		default:
			d.Skip()
		}
	}
	return d.Err
}
