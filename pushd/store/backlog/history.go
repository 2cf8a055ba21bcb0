package backlog

import (
	"cmp"
	"context"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// pageBefore returns the newest messages before a position. It reads the first versions and the edits side by side,
// from the newest to the oldest, until it has one message more than the page takes.
func (r *Reader) pageBefore(ctx context.Context, a store.Ask) (*store.Batch, error) {
	if r.mustWait(&store.Message{}) { // the record of deletions decides what to read
		return nil, store.ErrUnavailable
	}
	name, count := []byte(a.To), cmp.Or(a.Count, batchMessages)
	lines := lines{reader: r, edits: r.editsAfter(a.Group, name, 0, a.Confirmed), before: a.Before,
		cleared: max(r.config.Deletions.Cleared(a.Group, name), r.cutoffOf(a.Group, name)),
		first:   descent{reader: r, subject: streams.MessageSubject(a.Group, name), confirmed: a.Confirmed, count: count + 1, before: a.Before}}
	limit := newDisplacement(r, a)
	got, bytes := &store.Batch{Missed: r.log.Restored().Replaces(a.Before)}, 0
	for !got.More {
		m, err := lines.next(ctx)
		if err == nil && m.Seq != 0 {
			err = limit.check(ctx, m.Seq, lines.first.passed+len(lines.edits.seen))
		}
		if err != nil {
			return nil, err
		}
		if m.Seq <= limit.upto {
			break
		}
		if a.ID != "" && string(deletion.FieldsOf(m.Data).ID) != a.ID {
			continue
		}
		got.More = len(got.Messages) == count || bytes >= batchBytes
		if !got.More {
			got.Messages, bytes = append(got.Messages, m), bytes+len(m.Data)
		}
		if a.ID != "" {
			break
		}
	}
	slices.Reverse(got.Messages)
	got.Waiting = int64(len(got.Messages))
	return got, nil
}

// lines yields the readable messages before a position in their latest versions, the newest first.
type lines struct {
	reader  *Reader
	first   descent // the first versions
	edits   *edits
	edited  []store.Message // the edits that were taken and not yielded, by position
	before  uint64
	cleared int64 // the messages up to this time are deleted or expired
}

// next returns a message whose Seq is 0 at the end.
func (l *lines) next(ctx context.Context) (store.Message, error) {
	for {
		m, err := l.first.next(ctx)
		if err != nil {
			return m, err
		}
		if m.Time <= l.cleared { // and so are all older ones
			m = store.Message{}
		}
		edit, err := l.edits.next(ctx)
		if err != nil {
			return m, err
		}
		var edited store.Message
		if n := len(l.edited); n > 0 {
			edited = l.edited[n-1]
		}
		switch max(m.Seq, edit.Seq, edited.Seq) {
		case 0:
			return m, nil
		case edit.Seq:
			if m, identity, latest := l.edits.takeLatest(); latest && m.Seq < l.before && l.reader.editIsReadable(&m, identity) {
				l.edited = insertByPosition(l.edited, m)
			}
		case edited.Seq:
			l.edited = l.edited[:len(l.edited)-1]
			return edited, nil
		default:
			l.first.take()
			if !l.edits.replaces(&m) && !l.reader.config.Deletions.Hides(&m) && !l.reader.hasExpired(&m) {
				return m, nil
			}
		}
	}
}

// displacement finds the newest message of a name that is beyond the limit. That takes a read of all newer messages, so
// it waits until a page may have reached the limit.
type displacement struct {
	reader    *Reader
	subject   string
	confirmed uint64 // see store.Ask
	limit     provision.CountLimit
	upto      uint64
	exact     bool
}

func newDisplacement(r *Reader, a store.Ask) *displacement {
	group, name := a.Group, []byte(a.To)
	subject := streams.MessageSubject(group, name)
	return &displacement{reader: r, subject: subject, confirmed: a.Confirmed, limit: provision.CountLimitOf(r.log.Info()).For(subject),
		upto: r.config.Deletions.Displaced(group, name)}
}

// check makes upto valid for a message, given an upper bound for the number of messages from that one on.
func (d *displacement) check(ctx context.Context, seq uint64, rank int) error {
	if d.exact || rank <= int(d.limit.DeliveryRule().KeepAt(seq)) {
		return nil
	}
	upto, err := d.reader.lastDisplaced(ctx, d.subject, d.confirmed)
	d.upto, d.exact = max(d.upto, upto), true
	return err
}

// pageAfter returns the oldest messages after a position.
func (r *Reader) pageAfter(ctx context.Context, a store.Ask) (*store.Batch, error) {
	got, err := r.lookValid(ctx, a)
	count := cmp.Or(a.Count, batchMessages)
	for err == nil && got.More && len(got.Messages) > 0 && len(got.Messages) < a.Count && sizeOf(got.Messages) < batchBytes {
		var next *store.Batch
		next, err = r.lookValid(ctx, store.Ask{Shard: a.Shard, To: a.To, Group: a.Group, Changes: a.Changes, Confirmed: a.Confirmed, After: got.Messages[len(got.Messages)-1].Seq})
		if err != nil || len(next.Messages) == 0 && next.More {
			break
		}
		got.Messages, got.More, got.Missed = slices.Concat(got.Messages, next.Messages), next.More, got.Missed || next.Missed
	}
	if err != nil || got.More && len(got.Messages) == 0 {
		return got, err
	}
	if !a.Changes {
		err = r.applyEdits(ctx, a, got)
	}
	bytes := 0
	for i, m := range got.Messages {
		if a.Before != 0 && m.Seq >= a.Before {
			got.Messages, got.More = got.Messages[:i], false
			break
		}
		if i == count || bytes >= batchBytes {
			got.Messages, got.More = got.Messages[:i], true
			break
		}
		bytes += len(m.Data)
	}
	return got, err
}

func sizeOf(messages []store.Message) (bytes int) {
	for i := range messages {
		bytes += len(messages[i].Data)
	}
	return bytes
}

// applyEdits puts the edited messages into a page of first versions. The page may then be too long.
func (r *Reader) applyEdits(ctx context.Context, a store.Ask, got *store.Batch) error {
	var edited []store.Message
	var later int64 // the edited messages that are not in edited
	all := r.editsAfter(a.Group, []byte(a.To), got.From, a.Confirmed)
	err := all.each(ctx, func(m store.Message, identity deletion.Identity) {
		if m.Seq <= got.From || !r.editIsReadable(&m, identity) {
			return
		}
		if got.More && m.Seq > got.Messages[len(got.Messages)-1].Seq {
			later++
		} else {
			edited = append(edited, m)
		}
	})
	if err != nil || len(edited) == 0 {
		return err
	}
	slices.SortFunc(edited, func(a, b store.Message) int { return cmp.Compare(a.Seq, b.Seq) })
	limit := newDisplacement(r, a)
	if err := limit.check(ctx, edited[0].Seq, int(got.Waiting)+len(all.seen)); err != nil {
		return err
	}
	read := len(got.Messages)
	page := slices.DeleteFunc(slices.Clone(got.Messages), func(m store.Message) bool { return all.replaces(&m) })
	for _, m := range edited {
		page = insertByPosition(page, m)
	}
	got.Messages = slices.DeleteFunc(page, func(m store.Message) bool { return m.Seq <= limit.upto })
	got.Missed = got.Missed || len(got.Messages) < len(page)
	got.Waiting += int64(len(got.Messages)-read) + later
	return nil
}
