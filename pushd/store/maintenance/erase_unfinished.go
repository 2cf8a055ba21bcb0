package maintenance

import (
	"context"
	"encoding/json"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Unfinished tracks the erasures that have begun, but have no last entry in the log of erasures. No replica
// overwrites their records. The zero value starts at the beginning of the log.
type Unfinished struct {
	read  uint64               // position in the log
	began map[string]time.Time // by the hash of the user
}

// Update reads the entries that have been added to the log since the last call.
func (u *Unfinished) Update(ctx context.Context, op *Operator) error {
	if u.began == nil {
		u.began = map[string]time.Time{}
	}
	return op.client.Scan(ctx, streams.Range{Stream: streams.Erasures, After: u.read, Upto: streams.Unlimited}, func(r *streams.Record) error {
		u.read = r.Seq
		var e erasure
		if json.Unmarshal(r.Data, &e) != nil {
			return nil
		}
		if e.Begun == 0 {
			delete(u.began, string(e.User))
		} else {
			u.began[string(e.User)] = r.Time
		}
		return nil
	})
}

// Oldest returns when the oldest unfinished erasure began, or the zero time if there is none.
func (u *Unfinished) Oldest() (oldest time.Time) {
	for _, began := range u.began {
		if oldest.IsZero() || began.Before(oldest) {
			oldest = began
		}
	}
	return oldest
}
