package readcopy

import (
	"os"
	"slices"
	"sync"
	"time"
	"weak"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// tail holds the messages that follow the segments. It gets them as the node reads them anyway, so that few must be read
// a second time. It holds at most two batches, and what it drops is copied from the log.
type tail struct {
	dir string // an existing directory on the copy's disk

	mu     sync.Mutex
	active bool
	from   uint64 // earlier records may have been erased since the node got them
	open   *batch // only grows
	full   *batch
	files  []weak.Pointer[os.File] // of the spools, also of dropped batches that are not collected yet

	// The log may have displaced a message before it was copied. Only the number of its subject's newer messages then
	// shows the loss, so the log must be read too until the copy has them all; see msglog/hole.go.
	suspectUpto uint64
}

// Add is msglog.Config.Read.
func (c *Copy) Add(after uint64, subject string, m *store.Message, storedAt time.Time) {
	t := &c.tail
	t.mu.Lock()
	defer t.mu.Unlock()
	if m.AfterHole {
		t.suspectUpto = max(t.suspectUpto, m.Seq+1)
	}
	if !t.active || after < t.from {
		return
	}
	if t.open == nil || t.open.upto != after {
		t.open = newBatch(after)
	}
	t.open.add(subject, m, storedAt)
	t.spill()
	if t.open.size() >= c.config.SegmentBytes {
		t.open, t.full = nil, t.open
		c.Wake()
	}
}

// spill needs the lock.
func (t *tail) spill() {
	bodies := &t.open.bodies
	before := bodies.file
	bodies.spill(t.dir)
	if bodies.file != before {
		t.files = slices.DeleteFunc(t.files, func(f weak.Pointer[os.File]) bool { return f.Value() == nil })
		t.files = append(t.files, weak.Make(bodies.file))
	}
}

// eraseTail drops the tail, and frees the disk blocks of all its batches. It then takes only the records after a position.
func (c *Copy) eraseTail(upto uint64) {
	c.mu.Lock() // waits for the reads that use a file
	defer c.mu.Unlock()
	t := &c.tail
	t.update(func() {
		for _, f := range t.files {
			if file := f.Value(); file != nil {
				file.Close()
			}
		}
		t.open, t.full, t.files, t.from = nil, nil, nil, upto
	})
}

// update changes the tail under its lock.
func (t *tail) update(change func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change()
}

// setActive(false) also forgets all messages.
func (t *tail) setActive(active bool) {
	t.update(func() {
		t.active = active
		if !active {
			t.open, t.full = nil, nil
		}
	})
}

// reset forgets all positions too, because the log may use them again. The next scan finds what is suspect.
func (t *tail) reset() {
	t.setActive(false)
	t.update(func() { t.from, t.suspectUpto = 0, 0 })
}

// suspect notes that messages up to a position may have displaced some that the copy lacks.
func (t *tail) suspect(upto uint64) { t.update(func() { t.suspectUpto = max(t.suspectUpto, upto) }) }

// head returns the open batch if it continues the segments, and otherwise an empty one. complete says that the two
// show every loss.
func (t *tail) head(segmentsUpto uint64) (b batch, complete bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	b = *newBatch(segmentsUpto)
	if t.open != nil && t.open.after == segmentsUpto {
		b = *t.open
	}
	return b, b.upto >= t.suspectUpto
}

// takeFull returns the full batch, or nil. It drops the batches that begin before the end of the segments.
func (t *tail) takeFull(end uint64) (b *batch) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open != nil && t.open.after < end {
		t.open = nil
	}
	if t.full != nil && t.full.after >= end {
		b = t.full
	}
	t.full = nil
	return b
}

// start returns the position up to which the log must be copied before the tail fits. last is the node's position.
func (t *tail) start(last uint64) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.full != nil:
		return t.full.after
	case t.open != nil:
		return t.open.after
	case t.active:
		return last
	}
	return 0
}

// prepend puts a batch that is too small for a segment before the open one. It is false if that is not possible.
func (t *tail) prepend(b *batch) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.full != nil {
		return false
	}
	if t.open != nil && t.open.after == b.upto {
		joined, err := b.join(t.open)
		if err != nil {
			return false
		}
		b = joined
	}
	t.open = b
	return true
}
