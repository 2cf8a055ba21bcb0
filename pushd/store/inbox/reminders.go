package inbox

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/internal/storebackup"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Reminders are records beside those of jobs, so changes of replicas cover them.
const keyReminder = "reminder."

func reminderKey(seq uint64) string { return keyReminder + strconv.FormatUint(seq, 10) }

// remindersMax limits the writes that wait for their reminder.
const remindersMax = 1024

// remind stores the reminder of a message that the store has, and then reports the write. A retry that is a
// duplicate stores the reminder too, because the first attempt may have failed between the two writes.
func (w *writer) remind(f *flight, o store.WriteResult) {
	defer w.reminders.Add(-1)
	if o.Err == nil {
		if err := w.b.putReminder(context.Background(), store.Reminder{Seq: o.Seq, Due: f.remindAt}); err != nil {
			o = store.WriteResult{Err: errors.Join(store.ErrUnavailable, err)}
		}
	}
	w.report(f, o)
}

func (b *Inbox) putReminder(ctx context.Context, r store.Reminder) error {
	value, _ := json.Marshal(r) // two numbers
	_, err := b.Put(ctx, reminderKey(r.Seq), value, 0)
	return err
}

// overdueKept is how long before a backup or restore a timeout may have passed, and its event still be waiting.
const overdueKept = time.Minute

// noteReminder makes a new reminder for a restored message, because a restore changes all positions. It leaves out
// the timeouts that had passed well before a time, whose events were sent.
func (r *restore) noteReminder(m *storebackup.Record, seq uint64, since time.Time) {
	var tail struct {
		Seconds float64 `json:"ack_timeout"`
	}
	if m.Kind != storebackup.UserMessage || !bytes.Contains(m.Data, []byte(`"ack_timeout":`)) || json.Unmarshal(append([]byte{'{'}, m.Data...), &tail) != nil {
		return
	}
	if due := time.Unix(0, m.Time).Add(time.Duration(tail.Seconds * float64(time.Second))); tail.Seconds > 0 && due.After(since.Add(-overdueKept)) {
		r.reminders = append(r.reminders, store.Reminder{Seq: seq, Due: due.UnixMilli()})
	}
}

// writeReminders must follow writeAcks, or acknowledged messages would be reported.
func (r *restore) writeReminders(ctx context.Context) error {
	for _, one := range r.reminders {
		if err := r.b.putReminder(ctx, one); err != nil {
			return err
		}
	}
	return nil
}

// NextReminder implements reminder.Store.
func (b *Inbox) NextReminder(ctx context.Context, after uint64) (r store.Reminder, err error) {
	value, revision, err := b.fromLeader(ctx, streamJobs, fmt.Appendf(nil, `{"next_by_subj":%q,"seq":%d}`, subjectJob+keyReminder+"*", after+1))
	if err == nil && revision != 0 {
		_ = json.Unmarshal(value, &r) // a damaged record is due at once, and names no message
		r.Revision = revision
	}
	return r, err
}

// DeleteReminder implements reminder.Store.
func (b *Inbox) DeleteReminder(ctx context.Context, r store.Reminder) error {
	ctx, cancel := context.WithTimeout(ctx, b.Knobs.Timeout.Get())
	defer cancel()
	return b.purge(ctx, streamJobs, subjectJob+reminderKey(r.Seq), r.Revision)
}

// Unacknowledged implements reminder.Store. The messages before a parked one count as unacknowledged, because
// the store does not record which of them were parked.
func (b *Inbox) Unacknowledged(ctx context.Context, seq uint64) (*store.Message, error) {
	if seq == 0 {
		return nil, nil
	}
	data, found, err := b.fromStream(ctx, streamMessages, fmt.Appendf(nil, `{"seq":%d}`, seq))
	if err != nil || found == 0 {
		return nil, err
	}
	data, _ = cutStamp(data)
	var tail struct{ User string }
	if json.Unmarshal(append([]byte{'{'}, data...), &tail) != nil || tail.User == "" || b.Belongs != nil && !b.Belongs(tail.User) { // a move has made a new reminder
		return nil, nil
	}
	at, err := b.floors.of(tail.User)
	if err != nil || at.Seq >= seq && at.Parked == 0 {
		return nil, err
	}
	return &store.Message{To: []byte(tail.User), Seq: seq, Data: data}, nil
}
