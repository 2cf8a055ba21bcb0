package client

import (
	"context"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// Deletion says that a back end has deleted one message, or All messages, of a user or group. The client may never have
// had them.
type Deletion struct {
	User, Group string
	ID          string
	// StoreSeq and Time are those of a message without an ID.
	StoreSeq uint64
	Time     int64
	All      bool
	// Upto is when the messages were deleted, in milliseconds since 1970. A message with a later Time stays.
	Upto int64
}

// change has the fields of a deleted frame that a Message lacks.
type change struct {
	All  bool  `json:"all"`
	Upto int64 `json:"upto"`
}

func (c change) deletion(m Message) Deletion {
	return Deletion{User: m.User, Group: m.Group, ID: m.ID, StoreSeq: m.StoreSeq, Time: m.Time, All: c.All, Upto: c.Upto}
}

// StoredMessage is a message with its position in the store.
type StoredMessage struct {
	Message
	Seq uint64 `json:"seq"`
}

// pageEntry is a StoredMessage as the node sends it. In a page of changes, it can also be an edit or a deletion.
type pageEntry struct {
	StoredMessage
	change
	Type   string `json:"type"`
	Except string `json:"except"`
}

func (e pageEntry) isDeletion() bool { return e.Type == "deleted" }

// storedAt returns when the store accepted the entry.
func (e pageEntry) storedAt() int64 { return max(e.Time, e.Edited, e.Upto) }

// deliver calls the handler for an entry.
func (o *SubscriptionOptions) deliver(ctx context.Context, e pageEntry) error {
	return o.call(ctx, frame{Type: e.Type, Message: e.Message, change: e.change})
}

// HistoryPage has stored messages of a group, oldest first.
type HistoryPage struct {
	Messages []StoredMessage
	More     bool // ask again after the last Seq; from HistoryBefore, before the first Seq
	Missed   bool // the store no longer has some of the messages after the position
}

// History fetches the group's stored messages after a Seq, or from the oldest if after is 0. The knob
// groups.history must include the group.
func (s *Subscription) History(ctx context.Context, after uint64) (HistoryPage, error) {
	return s.historyPage(ctx, command{After: after})
}

// HistoryBefore fetches the group's last n stored messages before a Seq, or its newest n if before is 0. n is at most
// 1,000, and a page of large messages has fewer.
func (s *Subscription) HistoryBefore(ctx context.Context, before uint64, n int) (HistoryPage, error) {
	return s.historyPage(ctx, command{Before: before, N: &n})
}

func (s *Subscription) historyPage(ctx context.Context, request command) (HistoryPage, error) {
	f, err := s.history(ctx, request)
	page := HistoryPage{More: f.More, Missed: f.Missed}
	if err == nil {
		page.Messages = make([]StoredMessage, 0, len(f.Messages))
	}
	for _, entry := range f.Messages {
		page.Messages = append(page.Messages, entry.StoredMessage)
	}
	return page, err
}

func (s *Subscription) history(ctx context.Context, request command) (frame, error) {
	if err := s.Ready(ctx); err != nil {
		return frame{}, err
	}
	request.Type, request.Group, request.Times = "history", s.group.name, true
	f, err := s.client.request(ctx, request)
	for i, entry := range f.Messages {
		if !entry.Replaced && !entry.isDeletion() {
			f.Messages[i].StoreSeq = entry.Seq
		}
	}
	return f, err
}

// readNewest returns the newest n messages as one page. Unless backTo is 0, the page also reaches back to that position.
func (s *Subscription) readNewest(ctx context.Context, n int, backTo uint64) (all frame, err error) {
	for before := uint64(0); len(all.Messages) < n || backTo != 0 && before > backTo; before = all.Messages[0].Seq {
		size := n - len(all.Messages)
		if size <= 0 {
			size = len(all.Messages)
		}
		page, err := s.readPage(ctx, command{Before: before, N: new(min(size, push.PageMax))})
		if err != nil {
			return frame{}, err
		}
		all.Messages = slices.Concat(page.Messages, all.Messages)
		if !page.More || len(page.Messages) == 0 {
			break
		}
	}
	return all, nil
}
