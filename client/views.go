package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"time"
	"unicode/utf16"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

const seenMax = 1000 // messages that a merger remembers to drop duplicates

// merger gives a subscription its group's history before the live messages. Only the handlers' goroutine uses it.
type merger struct {
	subscription *Subscription
	options      SubscriptionOptions // the application's
	needsGap     bool                // the application is still owed a call of OnGap
	started      bool
	savedAt      uint64      // the position in the store at which the application may have saved its lines, until they are up to date
	complete     delivered   // all lines up to this one were delivered
	newest       delivered   // of the delivered lines
	recent       []delivered // the latest delivered messages, which include all later lines
}

// delivered identifies a delivered message.
type delivered struct {
	id   string
	seq  uint64
	time int64
	// The time of the latest edit that was delivered, and of the deletion. A deletion of all messages has no id and no seq.
	edited, deleted int64
}

// restoredBefore reports whether a restore has stored a line again that is older than d. Such a line has a new position
// but its old time. Its ID would not do, because a room can have more lines than are remembered.
func (d delivered) restoredBefore(line StoredMessage) bool {
	return line.Seq > d.seq && line.Time != 0 && line.Time < d.time
}

// mergeHistory wraps the handlers of a new subscription, and schedules a gap, which starts the first read.
func (s *Subscription) mergeHistory(needsGap bool, savedAt uint64) {
	if s.options.Newest == 0 && s.options.OnDelete == nil {
		savedAt = 0
	}
	s.merger = &merger{subscription: s, options: s.options, needsGap: needsGap, savedAt: savedAt}
	s.options.OnMessage, s.options.OnDelete, s.options.OnGap = s.merger.deliver, s.merger.deleteLive, nil
	s.behind = true
	s.stored = historyPosition + strconv.FormatUint(savedAt, 10) // until the history is handled, resuming from Pos gives a gap
}

// find returns what is known of the message with an ID, or else with a position. It may be nil.
func (m *merger) find(id string, seq uint64) *delivered {
	for i, d := range slices.Backward(m.recent) {
		if d.id == id && (id != "" || d.seq == seq) {
			return &m.recent[i]
		}
	}
	return nil
}

// isRecent is false for a stored message that has the ID of an earlier message, and so a later time.
func (m *merger) isRecent(message Message) bool {
	d := m.find(message.ID, message.StoreSeq)
	switch {
	case d == nil || message.ID == "" && message.StoreSeq == 0:
		return false
	case message.Time != 0:
		return message.Time <= cmp.Or(d.deleted, d.time)
	}
	return d.deleted == 0 && (message.StoreSeq == 0) == (d.seq == 0)
}

func (m *merger) advance(to delivered) {
	if to.seq > m.complete.seq {
		m.complete = to
	}
}

func (m *merger) deliver(ctx context.Context, message Message) error {
	// The time tells a duplicate from a new message in a store that was set back.
	repeated := message.StoreSeq != 0 && message.StoreSeq <= m.complete.seq && message.Time <= m.complete.time || m.isRecent(message)
	if message.Replaced { // two edits can have the same time, and the later one counts
		d := m.find(message.ID, 0)
		repeated = d != nil && (message.Edited < d.edited || message.Time <= d.deleted)
	}
	if repeated {
		return nil
	}
	err := m.options.OnMessage(ctx, message)
	if err == nil {
		m.remember(message)
	}
	return err
}

func (m *merger) delete(ctx context.Context, d Deletion) error {
	if m.options.OnDelete != nil {
		if err := m.options.OnDelete(ctx, d); err != nil {
			return err
		}
	}
	m.note(delivered{id: d.ID, seq: d.StoreSeq, time: d.Time, deleted: d.Upto})
	return nil
}

// deleteLive takes a deletion from the connection, which can be behind the history. If a deletion of all messages comes
// after later lines, its handler may remove those too, so they are delivered again.
func (m *merger) deleteLive(ctx context.Context, d Deletion) error {
	if known := m.find(d.ID, d.StoreSeq); known != nil && d.Upto <= max(known.deleted, known.time-1) {
		return nil
	}
	before := *m
	if err := m.delete(ctx, d); err != nil || !d.All || m.newest.time <= d.Upto {
		return err
	}
	m.recent, m.complete, m.newest = []delivered{{deleted: d.Upto}}, delivered{}, delivered{}
	err := m.catchUp(ctx, frame{After: "deletion"}) // like a gap that concerns only stored messages
	if err != nil {                                 // the next attempt begins anew
		*m = before
	}
	return err
}

// deliverEntry skips the edits and deletions that the subscription has had, because a fill reads them again.
func (m *merger) deliverEntry(ctx context.Context, e pageEntry) error {
	switch d := m.find(e.ID, e.StoreSeq); {
	case e.isDeletion() && (d == nil || e.Upto > max(d.deleted, d.time-1)):
		return m.delete(ctx, e.deletion(e.Message))
	case e.isDeletion() || e.Replaced && d != nil && e.Edited <= d.edited:
		return nil
	}
	return m.deliver(ctx, e.Message)
}

func (m *merger) remember(message Message) {
	if message.ID == "" && message.StoreSeq == 0 {
		return
	}
	if message.StoreSeq != 0 && message.Time >= m.newest.time {
		m.newest = delivered{seq: message.StoreSeq, time: message.Time}
	}
	m.note(delivered{id: message.ID, seq: message.StoreSeq, time: message.Time, edited: message.Edited})
}

func (m *merger) note(d delivered) {
	m.recent = append(m.recent, d)
	if len(m.recent) > seenMax {
		m.advance(m.recent[0])
		m.recent = m.recent[1:]
	}
}

// readNext returns the page after the lines that were delivered. After the first load, it includes edits and deletions.
func (m *merger) readNext(ctx context.Context) (frame, error) {
	if !m.started && m.complete.seq == 0 && m.options.Newest > 0 {
		return m.subscription.readNewest(ctx, m.options.Newest, m.savedAt)
	}
	return m.subscription.readPage(ctx, command{After: m.complete.seq, Changes: m.started})
}

// readSinceSaved returns the edits and deletions since savedAt, which the history lacks.
func (m *merger) readSinceSaved(ctx context.Context) (changes []pageEntry, err error) {
	for after, more := m.savedAt, m.savedAt != 0; more && !m.subscription.stopped(); {
		page, err := m.subscription.readPage(ctx, command{After: after, N: new(push.PageMax), Changes: true})
		if err != nil {
			return nil, err
		}
		for _, e := range page.Messages {
			if e.isDeletion() || e.Replaced {
				changes = append(changes, e)
			}
			after = e.Seq
		}
		more = page.More
	}
	return changes, nil
}

// updateSaved delivers the deletions, and the edits of the lines before the first page.
func (m *merger) updateSaved(ctx context.Context, changes, first []pageEntry) error {
	for _, e := range changes {
		if !m.subscription.stopped() && (e.isDeletion() || len(first) > 0 && e.StoreSeq < first[0].Seq) {
			if err := m.deliverEntry(ctx, e); err != nil {
				return err
			}
		}
	}
	m.savedAt = 0
	return nil
}

// catchUp delivers the history that is new, and passes the gap on unless the history is all that was missing.
func (m *merger) catchUp(ctx context.Context, gap frame) error {
	missed, newest := m.needsGap, m.newest
	if m.started {
		// A gap after the connection's position concerns no ordinary group messages, but may concern presence.
		missed = missed || gap.After == "" || m.options.OnPresence != nil
	}
	changes, err := m.readSinceSaved(ctx)
	missed = missed || err != nil
	for more := true; more; changes = nil {
		page, err := m.readNext(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			m.subscription.client.report(err)
		}
		missed = missed || err != nil || m.started && m.lacksLines(page)
		if err := m.updateSaved(ctx, changes, page.Messages); err != nil {
			return err
		}
		for _, stored := range page.Messages {
			if m.subscription.stopped() {
				break
			}
			if !m.started {
				m.subscription.holdBefore(stored.Seq)
			}
			if m.started && !stored.Replaced && !stored.isDeletion() && newest.restoredBefore(stored.StoredMessage) {
				missed = true // the store may have lost newer lines
			} else if m.started && m.subscription.client.isOwn(stored) { // the application has shown its own line already
				m.remember(stored.Message)
			} else if err := m.deliverEntry(ctx, stored); err != nil {
				m.needsGap = missed
				return err
			}
			m.advance(delivered{seq: stored.Seq, time: stored.storedAt()})
		}
		more = page.More && !m.subscription.stopped()
	}
	m.started = true
	if missed && m.options.OnGap != nil {
		if err := m.options.OnGap(ctx, gap.Gap); err != nil {
			m.needsGap = true
			return err
		}
	}
	m.needsGap = false
	return nil
}

// lacksLines reports whether the store has deleted lines before they were delivered. It deletes the oldest lines first.
func (m *merger) lacksLines(page frame) bool {
	oldest := slices.IndexFunc(page.Messages, func(e pageEntry) bool { return !e.Replaced && !e.isDeletion() })
	return page.Missed && (oldest < 0 || !m.isRecent(page.Messages[oldest].Message))
}

// holdBefore makes Pos resume with a message of the first history load.
func (s *Subscription) holdBefore(seq uint64) {
	s.client.update(func() { s.stored = historyPosition + strconv.FormatUint(seq-1, 10) })
}

// readPage returns a page of the history. It retries while the node is busy or the client reconnects.
func (s *Subscription) readPage(ctx context.Context, request command) (frame, error) {
	for {
		page, err := s.history(ctx, request)
		refusal, refused := errors.AsType[*Error](err)
		if err == nil || refused && refusal.Code != "busy" || s.stopped() {
			return page, err
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return page, ctx.Err()
		}
	}
}

func (s *Subscription) stopped() bool {
	c := s.client
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last || s.closed
}

// TextOptions are the functions of StreamText. They run like the other handlers.
type TextOptions struct {
	// Load fetches the text so far from your back end: after the join, and whenever chunks are missing.
	Load func(context.Context) (string, error)
	// OnText gets the whole text each time it has grown.
	OnText func(context.Context, string) error
}

// StreamText follows a text that is published to a group in chunks {"at":5,"text":"…"}, where at counts UTF-16 code units.
func (c *Client) StreamText(group string, o TextOptions) *Subscription {
	t := &textStream{options: o}
	return c.subscribe(group, SubscriptionOptions{OnMessage: t.add, OnGap: t.load}, true)
}

type textStream struct {
	options TextOptions
	text    []uint16
}

func (t *textStream) add(ctx context.Context, m Message) error {
	var chunk struct {
		At   *uint32
		Text string
	}
	if json.Unmarshal(m.Data, &chunk) != nil || chunk.At == nil {
		return nil // another kind of message
	}
	if int64(*chunk.At) > int64(len(t.text)) {
		return t.load(ctx, Gap{})
	}
	return t.extend(ctx, int(*chunk.At), chunk.Text)
}

func (t *textStream) load(ctx context.Context, _ Gap) error {
	text, err := t.options.Load(ctx)
	if err != nil {
		return err
	}
	return t.extend(ctx, 0, text)
}

func (t *textStream) extend(ctx context.Context, at int, part string) error {
	longer := slices.Concat(t.text[:at], utf16.Encode([]rune(part)))
	if len(longer) <= len(t.text) {
		return nil
	}
	err := t.options.OnText(ctx, string(utf16.Decode(longer)))
	if err == nil {
		t.text = longer
	}
	return err
}
