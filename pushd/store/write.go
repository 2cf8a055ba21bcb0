package store

import (
	"context"
	"time"
)

// WriteAll stores records in their order, and returns the position of the last one once all are confirmed. write is
// Writer.Write. After an error, any of the records may be stored.
func WriteAll(ctx context.Context, write func(*Write) bool, records ...*Write) (last uint64, err error) {
	const pause = 5 * time.Millisecond
	results := make(chan WriteResult, len(records))
	for _, w := range records {
		w.Done = func(r WriteResult) { results <- r }
		for !write(w) {
			select {
			case <-ctx.Done():
				return 0, ErrUnavailable
			case <-time.After(pause):
			}
		}
	}
	for range records {
		select {
		case <-ctx.Done():
			return 0, ErrUnavailable
		case r := <-results:
			if r.Err != nil {
				return 0, r.Err
			}
			last = max(last, r.Seq)
		}
	}
	return last, nil
}
