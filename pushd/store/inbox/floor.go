package inbox

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// floor is how far a user has acknowledged, as it is stored.
type floor struct {
	Seq   uint64 `json:"seq"`
	Tries int64  `json:"tries,omitempty"` // how often what follows was sent since
	Top   uint64 `json:"top,omitempty"`   // with Tries: the newest message of the first time

	Parked int64 `json:"parked,omitempty"` // messages before Seq that were given up
}

// floors gathers them, so that a user who acknowledges each message costs a write a
// second. What is lost of them is sent again.
type floors struct {
	b    *Inbox
	full chan struct{}

	mu    sync.Mutex
	dirty map[string]floor // by user
}

// How often floors are written, how many at the latest, and how many are remembered
// while the store does not take them.
const (
	floorEvery = time.Second
	floorSoon  = 4096
	floorsMax  = 1 << 16
)

func (f *floors) init(b *Inbox) {
	*f = floors{b: b, full: make(chan struct{}, 1), dirty: map[string]floor{}}
}

// Ack notes that a user has had all messages up to seq.
func (b *Inbox) Ack(user string, seq uint64) {
	if seq > 0 && !b.restores.precedes(seq) {
		b.floors.set(user, floor{Seq: seq})
	}
}

func (f *floors) set(user string, to floor) {
	f.mu.Lock()
	defer f.mu.Unlock()
	old, ok := f.dirty[user]
	if old.Seq > to.Seq || !ok && len(f.dirty) >= floorsMax {
		return
	}
	f.dirty[user] = to
	if len(f.dirty) >= floorSoon {
		select {
		case f.full <- struct{}{}:
		default:
		}
	}
}

// forgetAfter drops the unwritten floors that lie after a position.
func (f *floors) forgetAfter(seq uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.dirty, func(_ string, at floor) bool { return at.Seq > seq })
}

func (f *floors) run(ctx context.Context) {
	tick := time.NewTicker(floorEvery)
	defer tick.Stop()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-tick.C:
		case <-f.full:
		}
		f.write()
	}
}

func (f *floors) write() {
	if !f.b.Conn.IsConnected() || f.b.restores.paused.Load() {
		return
	}
	f.mu.Lock()
	dirty := f.dirty
	f.dirty = map[string]floor{}
	f.mu.Unlock()
	for user, to := range dirty {
		data, _ := json.Marshal(to)
		if f.b.Conn.Publish(floorSubject(user), data) != nil {
			return
		}
	}
	if len(dirty) > 0 {
		_ = f.b.Conn.FlushTimeout(time.Second)
	}
}

func floorSubject(user string) string { return subjectFloor + string(appendName(nil, []byte(user))) }

// of returns the floor of a user; the zero one if it has acknowledged nothing.
func (f *floors) of(user string) (at floor, err error) {
	f.mu.Lock()
	here, ok := f.dirty[user]
	f.mu.Unlock()
	m, err := f.b.Conn.Request("$JS.API.DIRECT.GET."+streamFloors+"."+floorSubject(user), nil, readMax)
	switch {
	case err != nil:
		return at, errors.Join(store.ErrUnavailable, err)
	case m.Header.Get("Status") == "":
		_ = json.Unmarshal(m.Data, &at)
	case m.Header.Get("Status") != "404":
		return at, store.ErrUnavailable
	}
	if ok && here.Seq >= at.Seq {
		at = here
	}
	return at, nil
}
