package erase

import (
	"context"
	"math"
	"net/http"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
)

// Store is the fleet's message store, with all its shards.
type Store interface {
	Look(context.Context, store.Ask) (*store.Batch, error)
	Write(*store.Write) bool
	Patience() time.Duration // the timeout of a write
}

// Replace stores a new version of the newest stored message with an ID, and deletes the earlier versions. It returns the
// message's place in the history. Of two calls at once, the later one in the log wins. An error is a *pushdapi.Error, a
// *message.Error, revocation.ErrFull, revocation.ErrDisk or the store's; after the last two, the message may have changed.
func (e *Eraser) Replace(ctx context.Context, m *message.Message) (place uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*e.Store.Patience())
	defer cancel()
	current, err := e.find(ctx, m)
	if err != nil {
		return 0, err
	}
	edit, err := editOf(current, m)
	if err != nil {
		return 0, err
	}
	if err := e.reserve(ctx, current); err != nil {
		return 0, err
	}
	time.Sleep(time.Millisecond) // versions are told apart by their times
	if _, err := store.WriteAll(ctx, e.Store.Write, edit); err != nil {
		return 0, err
	}
	latest, err := e.find(ctx, m) // only the store knows the time; a deletion may have come between
	if err != nil {
		return 0, err
	}
	entry := revocation.DeletionOfEarlier(latest)
	if err := e.adopt(ctx, entry); err != nil {
		return 0, err
	}
	return latest.Seq, e.thin(ctx, entry)
}

// find returns the latest version of the message that m replaces.
func (e *Eraser) find(ctx context.Context, m *message.Message) (*store.Message, error) {
	got, err := e.Store.Look(ctx, store.Ask{To: m.User.View() + string(m.Group.Val), Group: m.Group.Given(), ID: string(m.ID.Val), Newest: true, Before: math.MaxUint64})
	if err != nil {
		return nil, err
	}
	if len(got.Messages) == 0 {
		return nil, &pushdapi.Error{Status: http.StatusNotFound, Code: "not_found",
			Message: "nothing was replaced, because that user or group has no stored message with this id; it may be deleted or have expired"}
	}
	return &got.Messages[0], nil
}

// editOf returns the write that replaces a message. It keeps the message's author and expiry, and its event unless m has one.
func editOf(current *store.Message, m *message.Message) (*store.Write, error) {
	old, edited := deletion.FieldsOf(current.Data), *m
	switch {
	case old.AckTimeout:
		return nil, message.BadField("a message with ack_timeout cannot be replaced: delete it, and send a new one")
	case m.From.Given() && m.From.View() != string(old.From):
		return nil, message.BadField("an edit cannot change the field from: leave it out, or repeat the message's own")
	}
	edited.From = message.NewText(string(old.From))
	if !m.Event.Given() {
		edited.Event = message.NewText(string(old.Event))
	}
	user := &edited.User
	if current.Group {
		user = nil
	}
	identity, place := deletion.IdentityOf(current)
	return &store.Write{Group: current.Group, To: current.To, Until: current.Until, Data: deletion.EditTail(edited.AppendTail(nil, user), identity.Time, place)}, nil
}

// reserve takes the message's place in the record, with an entry that leaves its current version readable. So a full
// record refuses an edit beforehand. All nodes learn of the fleet's first edit before the log has it, because they
// must then read edits, and refuse a rollback.
func (e *Eraser) reserve(ctx context.Context, current *store.Message) error {
	entry, first := revocation.DeletionOfEarlier(current), !e.Record.HasEdits()
	if first {
		if err := e.checkFormat(ctx, entry, "edit a message"); err != nil {
			return err
		}
	}
	if err := e.Record.Give(&entry, 0); err != nil || !first {
		return err
	}
	return e.adopt(ctx, entry)
}

// adopt puts an entry that has its stamp into the record of all nodes.
func (e *Eraser) adopt(ctx context.Context, entry revocation.Entry) error {
	entries := []revocation.Entry{entry}
	e.Record.Adopt(entry)
	unanswered, err := e.spread(context.WithoutCancel(ctx), e.Peers(), entries)
	e.SendOrders(entries, unanswered)
	return err
}
