package events

import (
	"bytes"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// HandOver tells a successor all that waits. Until Release nothing is sent that is not on
// its way already; such a request the successor sends again, with the same id.
func (f *Feed) HandOver(l *handover.Link) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.held = true
	var e handover.Enc
	e.Uint(1, f.seq)
	e.Uint(2, f.stats.Sent)
	e.Uint(3, f.stats.Retries)
	e.Uint(4, f.stats.Busy)
	for reason, n := range f.stats.Dropped {
		var d handover.Enc
		d.Text(1, reason)
		d.Uint(2, n)
		e.Bytes(5, d)
	}
	if err := f.put(l, e); err != nil {
		return err
	}
	for _, r := range slices.Concat(f.waiting, f.aside.requests) {
		var e handover.Enc
		e.Text(10, r.id)
		e.Uint(11, uint64(r.events))
		e.Int(12, r.at.UnixMilli())
		e.Bytes(13, r.text)
		if !r.refused.IsZero() {
			e.Int(14, r.refused.UnixMilli())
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
		e.Text(20, w.text)
		e.Int(21, w.at.UnixMilli())
		if w.group {
			e.Uint(22, 1)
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
		case 1:
			f.seq = v.Uint
		case 2:
			f.stats.Sent = v.Uint
		case 3:
			f.stats.Retries = v.Uint
		case 4:
			f.stats.Busy = v.Uint
		case 5:
			if err := f.takeDropped(v.Raw); err != nil {
				return err
			}
		case 10:
			r.id = v.Text()
		case 11:
			r.events = uint32(v.Uint)
		case 12:
			r.at = time.UnixMilli(v.Int())
		case 13:
			r.text = bytes.Clone(v.Raw)
		case 14:
			r.refused = time.UnixMilli(v.Int())
		case 20:
			w.text = v.Text()
		case 21:
			w.at = time.UnixMilli(v.Int())
		case 22:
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
		f.count(r.events, 0)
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
		case 1:
			reason = d.Text()
		case 2:
			f.stats.Dropped[reason] += d.Uint
		default:
			d.Skip()
		}
	}
	return d.Err
}
