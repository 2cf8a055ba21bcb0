package readcopy

import (
	"context"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Covers reports whether a message is erased.
type Covers func(seq uint64, subject, data []byte) bool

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
			b.drop(func(subject []byte, at entry) bool {
				m, _ := b.block(string(subject)).message(at) // this process has just encoded it, in memory
				return e.covers(at.seq, subject, m.Data)
			})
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
	c.eraseTail(upto)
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
	erased := map[uint64]bool{}
	err = s.eachBlock(file, func(b *block) error {
		subject := []byte(b.subject)
		for _, e := range b.entries {
			m, err := b.message(e)
			if err != nil {
				return err
			}
			if covers(e.seq, subject, m.Data) {
				erased[e.seq] = true
			}
		}
		return nil
	})
	if err != nil || len(erased) == 0 {
		return err
	}
	rest := newBatch(s.after)
	if err := rest.addSegment(s, file, func(seq uint64, _ string) bool { return erased[seq] }); err != nil {
		return err
	}
	return c.write(rest)
}
