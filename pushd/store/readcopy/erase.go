package readcopy

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// hiddenFor is longer than an erasure may take.
const hiddenFor = time.Hour

// Covers reports whether a message is erased.
type Covers func(seq uint64, subject []byte) bool

// Hide makes the reads of a subject consult the log of erasures, because the message log deletes messages before Erase
// does. Reading the message log instead would stop all writes while the server searches its blocks.
func (c *Copy) Hide(subject string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.hidden, func(_ string, since time.Time) bool { return time.Since(since) > hiddenFor })
	c.hidden[subject] = time.Now()
}

func (c *Copy) setInherited(covers Covers) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inherited = covers
}

func (c *Copy) isHidden(subject string) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	_, hidden := c.hidden[subject]
	return hidden
}

// pendingErasures returns a test for the erased messages that the files may still have, or nil.
func (c *Copy) pendingErasures(ctx context.Context) (Covers, error) {
	ctx, cancel := context.WithTimeout(ctx, streams.RequestTimeout)
	defer cancel()
	return c.config.ErasedAfter(ctx, c.erased.Load())
}

// erasure is a call of Erase.
type erasure struct {
	covers Covers
	upto   uint64 // it covers no later position
	at     time.Time
}

// dropErased removes the erased messages that a lagging replica has still delivered.
func (c *Copy) dropErased(b *batch) {
	c.erasures = slices.DeleteFunc(c.erasures, func(e erasure) bool { return time.Since(e.at) > streams.StallMax })
	for _, e := range c.erasures {
		if b.after < e.upto {
			b.drop(e.covers)
		}
	}
}

// Erase removes the messages that the log of erasures covers up to an entry, from the files and from memory. None of them
// lies after upto. If that fails, it deletes the whole copy. An error means that messages may still be on the disk.
func (c *Copy) Erase(ctx context.Context, entry, upto uint64, covers Covers) error {
	if c.config.Dir == "" {
		return nil
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.closed {
		return store.ErrUnavailable
	}
	c.erasures = append(c.erasures, erasure{covers, upto, time.Now()})
	c.tail.update(func() { c.tail.open, c.tail.full, c.tail.from = nil, nil, upto })
	c.config.Erased = entry
	if c.contents.identity == 0 { // the files have not been opened
		return c.remove()
	}
	var buffer []byte
	for _, s := range slices.Clone(c.contents.segments) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if c.eraseIn(s, covers, &buffer) != nil || c.writeTail() != nil {
			return c.remove()
		}
	}
	c.erased.Store(entry)
	if c.stale.Load() || len(c.contents.segments) == 0 || c.writeLabel(c.contents.identity) != nil {
		return c.remove()
	}
	return nil
}

// eraseIn writes a segment again if it has a covered message.
func (c *Copy) eraseIn(s *segment, covers Covers, buffer *[]byte) error {
	file, err := s.readAll(buffer)
	if err != nil {
		return err
	}
	isErased := func(seq uint64, subject string) bool { return covers(seq, []byte(subject)) }
	affected := false
	err = s.eachBlock(file, func(b *block) error {
		affected = affected || len(b.entries) > 0 && isErased(b.entries[0].seq, b.subject)
		return nil
	})
	if err != nil || !affected {
		return err
	}
	rest := newBatch(s.after)
	if err := rest.addSegment(s, file, isErased); err != nil {
		return err
	}
	return c.write(rest)
}
