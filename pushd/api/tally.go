package api

import (
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// tallyEvery limits the events for one kind of call by one caller, because back ends revoke as a matter of routine.
const tallyEvery = time.Minute

// Tally counts the calls that take something back, for the timeline. Its events name no user, because an erasure could
// not remove the name. The zero value is ready, and safe for concurrent use.
type Tally struct {
	mu    sync.Mutex
	calls map[tallyKey]*tallyCount
}

type tallyKey struct{ what, by string }

type tallyCount struct {
	calls int
	noted time.Time
}

func (t *Tally) add(what, by string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	key := tallyKey{what, by}
	if t.calls == nil {
		t.calls = map[tallyKey]*tallyCount{}
	}
	if t.calls[key] == nil {
		t.calls[key] = &tallyCount{}
	}
	t.calls[key].calls++
}

// Take returns the events that are due. Call it about once a second.
func (t *Tally) Take() (events []timeline.Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, c := range t.calls {
		switch {
		case time.Since(c.noted) < tallyEvery:
		case c.calls == 0:
			delete(t.calls, key)
		default:
			e := timeline.Event{Kind: timeline.KindRevocation, Text: key.what, By: key.by}
			if c.calls > 1 {
				e.Detail = units.Plural(c.calls, "time")
			}
			events = append(events, e)
			*c = tallyCount{noted: time.Now()}
		}
	}
	return events
}
