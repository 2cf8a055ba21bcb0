package replay

import (
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/grouptable"
	"github.com/pushfleet/pushfleet/pushd/meter/msclock"
)

// A node gets all messages of a group from its first member's join until replay.ttl after its last member has left.
// For that time it keeps a watch, which is the exact record of the group's activity. A stopping node passes its
// watches on with its replay buffers.

// watchesMax limits the watches of a node, and leaves the other rows of the table to members and logs. Further groups
// have only their bucket.
const watchesMax = grouptable.RowsMax / 2

type watches struct {
	groups *grouptable.Table

	mu      sync.RWMutex
	byRow   []watch
	count   int
	adopted map[grouptable.Row][]adoptedWatch
	empty   []emptyWatch // at most one entry for each group, about in the order of their expiry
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
	delete(ws.adopted, row)
}

func (ws *watches) remove(row grouptable.Row) {
	ws.byRow[row] = watch{}
	delete(ws.adopted, row)
	ws.count--
	ws.groups.Release(row)
}

// adoptedWatch is the watch of a stopped node, which this node's watch continues.
type adoptedWatch struct {
	epoch         string
	began, sentAt uint32
}

// Watch describes a watch to another node.
type Watch struct {
	Epoch string        // of the node that has begun it
	Age   time.Duration // since its beginning
	Quiet time.Duration // since the group's last message; negative if there was none
}

func (a *Activity) hasEnded(w *watch) bool { return w.emptiedAt != 0 && !a.withinTTL(w.emptiedAt) }

// watchOf returns nil if the watch has ended. The caller holds the lock.
func (a *Activity) watchOf(group string) (*watch, grouptable.Row) {
	w, row := a.watches.find([]byte(group))
	if w == nil || a.hasEnded(w) {
		return nil, 0
	}
	return w, row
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
	w, _ := a.watchOf(group)
	if w == nil || !isAfter(left, w.began) {
		return b.sentAt.Load(), b.number.Load()
	}
	return a.sentAtOf(group, w), max(w.number.Load(), b.inherited.number.Load())
}

func (a *Activity) sentAtOf(group string, w *watch) uint32 {
	return latest(w.sentAt.Load(), a.bucket(group).inherited.sentAt.Load())
}

// lastAdopted is lastOf for a client of a stopped node. Without that node's watch, it assumes a message now.
func (a *Activity) lastAdopted(group, epoch string, left uint32) (at uint32) {
	a.watches.mu.RLock()
	defer a.watches.mu.RUnlock()
	w, row := a.watchOf(group)
	adopted := a.watches.adopted[row]
	i := slices.IndexFunc(adopted, func(old adoptedWatch) bool { return old.epoch == epoch })
	if i < 0 || !isAfter(left, adopted[i].began) {
		return a.now()
	}
	return latest(adopted[i].sentAt, w.sentAt.Load())
}

// IsWatched reports whether a group has a watch.
func (a *Activity) IsWatched(group string) bool {
	a.watches.mu.RLock()
	defer a.watches.mu.RUnlock()
	w, _ := a.watchOf(group)
	return w != nil
}

// Watched returns up to limit groups that have a watch, sorted.
func (a *Activity) Watched(limit int) (groups []string) {
	ws := &a.watches
	for row := range ws.groups.High() {
		ws.mu.RLock()
		if w := &ws.byRow[row+1]; len(groups) < limit && w.began != 0 && !a.hasEnded(w) {
			groups = append(groups, ws.groups.Name(row+1))
		}
		ws.mu.RUnlock()
	}
	slices.Sort(groups)
	return groups
}

// Watches describes this node's watch of a group, and those that it continues. epoch is this node's.
func (a *Activity) Watches(group, epoch string) (all []Watch) {
	a.watches.mu.RLock()
	defer a.watches.mu.RUnlock()
	w, row := a.watchOf(group)
	if w == nil {
		return nil
	}
	own := adoptedWatch{epoch, w.began, a.sentAtOf(group, w)}
	for _, one := range append(slices.Clip(a.watches.adopted[row]), own) {
		described := Watch{Epoch: one.epoch, Age: a.ageOf(one.began), Quiet: -1}
		if at := latest(one.sentAt, w.sentAt.Load()); at != 0 {
			described.Quiet = a.ageOf(at)
		}
		all = append(all, described)
	}
	return all
}

// ageMax keeps the times of old events within the range of the wrapping clock.
const ageMax = 10 * 24 * time.Hour

func (a *Activity) ageOf(at uint32) time.Duration {
	return time.Duration(a.clock()-at) * time.Millisecond
}

func (a *Activity) timeOf(age time.Duration) uint32 {
	return max(1, a.clock()-uint32(min(age, ageMax).Milliseconds()))
}

// Adopt continues the result of Watches on a stopping node. This node must have got the group's messages since
// before that call.
func (a *Activity) Adopt(group string, all []Watch) {
	a.watches.mu.Lock()
	defer a.watches.mu.Unlock()
	w, row := a.watchOf(group)
	if w == nil {
		return
	}
	list := a.watches.adopted[row]
	for _, one := range all {
		adopted := adoptedWatch{epoch: one.Epoch, began: a.timeOf(one.Age)}
		if one.Quiet >= 0 {
			adopted.sentAt = a.timeOf(one.Quiet)
		}
		list = slices.DeleteFunc(list, func(old adoptedWatch) bool { return old.epoch == one.Epoch })
		list = append(list, adopted)
	}
	a.watches.adopted[row] = list[max(0, len(list)-aliasesMax):]
}

func (a *Activity) withinTTL(at uint32) bool {
	return int64(msclock.Since(a.clock(), at)) < a.ttl.Get().Milliseconds()
}
