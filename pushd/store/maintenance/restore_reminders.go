package maintenance

import (
	"bytes"
	"context"
	"encoding/json"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/storebackup"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/reminder"
)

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
		r.reminders = append(r.reminders, store.NewReminder(seq, due.UnixMilli(), m.Data))
	}
}

// writeReminders must follow writeAcks, or acknowledged messages would be reported.
func (r *restore) writeReminders(ctx context.Context) error {
	return reminder.Put(ctx, r.op.client, r.reminders)
}
