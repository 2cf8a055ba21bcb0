package daemon

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// Warnings and errors of one message beyond repeatsMax in repeatsTime are
// counted and not written: a full disk may fail many times a second, each time
// with another file name.
const (
	repeatsMax   = 10
	repeatsTime  = time.Minute
	messagesMax  = 256 // remembered at a time
	repeatsField = "not_logged"
)

// repeats limits how often a handler says the same thing.
type repeats struct {
	slog.Handler
	*said
}

type said struct {
	mu    sync.Mutex
	since time.Time
	times map[string]int
	left  map[string]int // out, before since too
}

func limitRepeats(h slog.Handler) slog.Handler {
	return &repeats{h, &said{times: map[string]int{}, left: map[string]int{}}}
}

// Handle passes a record on, with the number of those like it that were left
// out before.
func (h *repeats) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelWarn {
		left, ok := h.again(r.Message, r.Time)
		if !ok {
			return nil
		}
		if left > 0 {
			r = r.Clone()
			r.AddAttrs(slog.Int(repeatsField, left))
		}
	}
	return h.Handler.Handle(ctx, r)
}

func (s *said) again(message string, now time.Time) (left int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.since) >= repeatsTime {
		s.since = now
		clear(s.times)
	}
	if len(s.times) >= messagesMax || len(s.left) >= messagesMax {
		clear(s.times)
		clear(s.left)
	}
	if s.times[message]++; s.times[message] > repeatsMax {
		s.left[message]++
		return 0, false
	}
	left = s.left[message]
	delete(s.left, message)
	return left, true
}

func (h *repeats) WithAttrs(a []slog.Attr) slog.Handler {
	return &repeats{h.Handler.WithAttrs(a), h.said}
}
func (h *repeats) WithGroup(name string) slog.Handler {
	return &repeats{h.Handler.WithGroup(name), h.said}
}
