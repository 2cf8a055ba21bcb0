package pusher

import (
	"bytes"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/message/webhook"
)

// webhookRecord is a handover.KindWebhook record. It has one subject that is leaving, or one event that waits.
//
//handover:record
type webhookRecord struct {
	leaving []string      `handover:"1"`
	events  []eventRecord `handover:"inline"`
}

//handover:record
type eventRecord struct {
	app     string    `handover:"2"`
	channel string    `handover:"3"`
	text    []byte    `handover:"4"`
	at      time.Time `handover:"5,ms"`
}

// HandOver gives the state to a successor process, and sends nothing more until Release. The successor repeats the
// requests that are under way.
func (w *Webhooks) HandOver(l *handover.Link) error {
	w.mu.Lock()
	w.setState(webhook.Held)
	var records []handover.Enc
	for subject, left := range w.present {
		if !left.IsZero() {
			records = append(records, handover.Encode(&webhookRecord{leaving: []string{subject}}))
		}
	}
	for app, q := range w.queues {
		for element := q.all.Front(); element != nil; element = element.Next() {
			event := element.Value.(*queued)
			saved := eventRecord{app: app, channel: string(event.channel), text: event.text, at: event.at}
			records = append(records, handover.Encode(&saved))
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
	var saved webhookRecord
	if err := saved.Decode(record); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.inherited = append(w.inherited, saved.leaving...)
	for _, e := range saved.events {
		w.queueOf(e.app).push(&queued{channel: pusher.Channel(e.channel), text: bytes.Clone(e.text), at: e.at})
	}
	return nil
}

// Release resumes after a failed upgrade.
func (w *Webhooks) Release() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.setState(webhook.Serving)
}

// Leave stops without sending the remaining events.
func (w *Webhooks) Leave() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.setState(webhook.Held)
	w.cancel()
	w.awaitRequests()
}
