package replay

import (
	"sync"

	"github.com/pushfleet/pushfleet/pushd/gateway/grouptable"
	"github.com/pushfleet/pushfleet/pushd/meter/msclock"
)

// A node gets all messages of a group from its first member's join until replay.ttl after its last member has left.
// For that time it keeps a watch, which is the exact record of the group's activity.

// watchesMax limits the watches of a node, and leaves the other rows of the table to members and logs. Further groups
// have only their bucket.
const watchesMax = grouptable.RowsMax / 2

type watches struct {
	groups *grouptable.Table

	mu    sync.RWMutex
	byRow []watch
	count int
	empty []emptyWatch // at most one entry for each group, about in the order of their expiry
}

type emptyWatch struct {
	row   grouptable.Row
	since uint32
}

// watch is a column of the group table. It has 32 bytes.
type watch struct {
	stamp
	began     uint32 // 0 if the group has no watch
	emptiedAt uint32 // 0 while the group has members
	queued    bool   // it is in watches.empty
}

// find returns nil if a group has no watch. The caller holds the lock.
func (ws *watches) find(group []byte) (*watch, grouptable.Row) {
	row := ws.groups.Find(group)
	if ws.byRow[row].began == 0 {
		return nil, 0
	}
	return &ws.byRow[row], row
}

func (ws *watches) begin(row grouptable.Row, now uint32) {
	ws.byRow[row] = watch{began: now, queued: ws.byRow[row].queued}
}

func (ws *watches) remove(row grouptable.Row) {
	ws.byRow[row] = watch{}
	ws.count--
	ws.groups.Release(row)
}

func (a *Activity) hasEnded(w *watch) bool { return w.emptiedAt != 0 && !a.withinTTL(w.emptiedAt) }

// watchOf returns nil if the watch has ended. The caller holds the lock.
func (a *Activity) watchOf(group string) *watch {
	w, _ := a.watches.find([]byte(group))
	if w == nil || a.hasEnded(w) {
		return nil
	}
	return w
}

// Joined records that a group has got its first member.
func (a *Activity) Joined(group string) {
	a.CheckLapse(group)
	ws := &a.watches
	ws.mu.Lock()
	defer ws.mu.Unlock()
	switch w, row := ws.find([]byte(group)); {
	case w != nil && a.hasEnded(w):
		ws.begin(row, a.now())
	case w != nil:
		w.emptiedAt = 0
	case ws.count < watchesMax:
		if row = ws.groups.Hold([]byte(group)); row != 0 {
			ws.count++
			ws.begin(row, a.now())
		}
	}
}

func (ws *watches) noteEmptied(group string, now uint32) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w, row := ws.find([]byte(group))
	if w == nil {
		return
	}
	w.emptiedAt = now
	if !w.queued {
		w.queued = true
		ws.empty = append(ws.empty, emptyWatch{row, now})
	}
}

// expiriesPerLock limits how long Expire delays publishers.
const expiriesPerLock = 1024

// Expire frees the watches that have ended. Call it about once a second.
func (a *Activity) Expire() {
	for more := true; more; {
		more = a.expireSome()
	}
}

func (a *Activity) expireSome() (more bool) {
	ws := &a.watches
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for range expiriesPerLock {
		if len(ws.empty) == 0 {
			ws.empty = nil // frees the memory of a storm
			return false
		}
		if a.withinTTL(ws.empty[0].since) {
			return false
		}
		row := ws.empty[0].row
		ws.empty = ws.empty[1:]
		switch w := &ws.byRow[row]; {
		case a.hasEnded(w):
			ws.remove(row)
		case w.emptiedAt == 0:
			w.queued = false
		default:
			ws.empty = append(ws.empty, emptyWatch{row, w.emptiedAt})
		}
	}
	return true
}

// endEmpty ends the watches of all groups without members.
func (ws *watches) endEmpty() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, e := range ws.empty {
		w := &ws.byRow[e.row]
		w.queued = false
		if w.emptiedAt != 0 {
			ws.remove(e.row)
		}
	}
	ws.empty = nil
}

// lastOf returns the last fan-out of a group for a client that has left at the given time. A watch that had begun by
// then covers all the time in which the client was a member, and its absence.
func (a *Activity) lastOf(group string, left uint32) (at uint32, number uint64) {
	b := a.bucket(group)
	a.watches.mu.RLock()
	defer a.watches.mu.RUnlock()
	w := a.watchOf(group)
	if w == nil || !isAfter(left, w.began) {
		return b.sentAt.Load(), b.number.Load()
	}
	return latest(w.sentAt.Load(), b.inherited.sentAt.Load()), max(w.number.Load(), b.inherited.number.Load())
}

// IsWatched reports whether a group has a watch.
func (a *Activity) IsWatched(group string) bool {
	a.watches.mu.RLock()
	defer a.watches.mu.RUnlock()
	return a.watchOf(group) != nil
}

func (a *Activity) withinTTL(at uint32) bool {
	return int64(msclock.Since(a.clock(), at)) < a.ttl.Get().Milliseconds()
}
