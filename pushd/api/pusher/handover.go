package pusher

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// A record of handover.KindWebhook is a subject that is leaving, or an event that waits.
const (
	fieldLeaving = iota + 1
	fieldApp
	fieldChannel
	fieldEvent
	fieldAt // ms since 1970
)

// HandOver gives the state to a successor process, and sends nothing more until Release. The successor repeats the
// requests that are under way.
func (w *Webhooks) HandOver(l *handover.Link) error {
	w.mu.Lock()
	w.setState(held)
	var records []handover.Enc
	for subject, left := range w.present {
		if !left.IsZero() {
			var e handover.Enc
			e.Text(fieldLeaving, subject)
			records = append(records, e)
		}
	}
	for app, q := range w.queues {
		for element := q.all.Front(); element != nil; element = element.Next() {
			event := element.Value.(*queued)
			var e handover.Enc
			e.Text(fieldApp, app)
			e.Text(fieldChannel, string(event.channel))
			e.Bytes(fieldEvent, event.text)
			e.Int(fieldAt, event.at.UnixMilli())
			records = append(records, e)
		}
	}
	w.mu.Unlock()
	for _, e := range records {
		if err := l.Put(handover.KindWebhook, e); err != nil {
			return err
		}
	}
	return nil
}

// TakeOver reads a record of HandOver. Call it before Start.
func (w *Webhooks) TakeOver(record []byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	var app string
	var event queued
	f := handover.Read(record)
	for f.Next() {
		switch f.Num {
		case fieldLeaving:
			w.inherited = append(w.inherited, f.Text())
		case fieldApp:
			app = f.Text()
		case fieldChannel:
			event.channel = pusher.Channel(f.Text())
		case fieldEvent:
			event.text = []byte(f.Text())
		case fieldAt:
			event.at = time.UnixMilli(f.Int())
		default:
			f.Skip()
		}
	}
	if f.Err == nil && event.text != nil {
		w.queueOf(app).push(&event)
	}
	return f.Err
}

// Release resumes after a failed upgrade.
func (w *Webhooks) Release() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.setState(serving)
}

// Leave stops without sending the remaining events.
func (w *Webhooks) Leave() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.setState(held)
	w.cancel()
	w.awaitRequests()
}
