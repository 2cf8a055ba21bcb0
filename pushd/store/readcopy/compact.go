package readcopy

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

// The segments still hold the messages that the log has deleted for their number. Compaction removes them. It reads
// only the copy, because reading the log again is slower than writing to it.

// compaction describes the last one.
type compaction struct {
	deleted   surplus.Rule
	upto      uint64 // the end of the segments when it began
	restUntil time.Time
}

// isWasteful reports whether the segments are over a quarter larger than the log, and a compaction could change that.
func (b *builder) isWasteful(info *jetstream.StreamInfo) bool {
	last := &b.compacted
	if time.Now().Before(last.restUntil) || last.upto == b.contents.upto && slices.Equal(last.deleted, b.deletedRule(info)) {
		return false
	}
	return b.contents.bytes() > int64(info.State.Bytes+info.State.Bytes/4)+int64(b.config.SegmentBytes)
}

// deletedRule returns a rule whose surplus the log no longer has.
func (c *Copy) deletedRule(info *jetstream.StreamInfo) surplus.Rule {
	rule := provision.CountLimitOf(info).ServerRule()
	if cleaned := c.cleaned.Load(); cleaned != nil && cleaned.Identity == identityOf(info) && cleaned.First <= info.State.FirstSeq {
		rule = append(rule, cleaned.Rule...)
	}
	return rule
}

// Cleaned says that a log no longer has the surplus of a rule. It only saves work: if it is lost, the cleaner repeats
// its deletions, and the compaction waits for that.
type Cleaned struct {
	Identity uint64       `json:"identity"`
	Rule     surplus.Rule `json:"rule"`
	First    uint64       `json:"first"` // earlier messages were not cleaned, and a crash can bring them back
}

// CleanedOf returns the Cleaned for a log that has lost the surplus of a rule from a position on.
func CleanedOf(info *jetstream.StreamInfo, rule surplus.Rule, first uint64) Cleaned {
	return Cleaned{identityOf(info), rule, first}
}

// NoteCleaned lets the copy drop the messages that the cleaner has deleted. It does not wait.
func (c *Copy) NoteCleaned(cleaned Cleaned) {
	c.cleaned.Store(&cleaned)
	c.Wake()
}

// saveCleaned keeps the label up to date for the next process.
func (b *builder) saveCleaned() error {
	cleaned := b.cleaned.Load()
	if cleaned == b.saved || len(b.contents.segments) == 0 {
		return nil
	}
	b.saved = cleaned
	return b.writeLabel(b.contents.identity)
}

// compact writes the segments again that have lost a sixteenth of their size, and joins small neighbors.
func (b *builder) compact(ctx context.Context, info *jetstream.StreamInfo) error {
	began, have := time.Now(), b.contents
	b.compacted = compaction{deleted: b.deletedRule(info), upto: have.upto}
	head, _ := b.tail.head(have.upto)
	search := surplus.NewSearch(b.compacted.deleted, nil, streams.GroupOf)
	if b.walk(ctx, have.identity, head.upto, search) != nil { // the tail has moved on, or the copy was discarded
		b.compacted = compaction{}
		return nil
	}
	b.compacted.restUntil = time.Now().Add(4 * time.Since(began))
	b.tail.suspect(head.upto)
	deleted := surplus.Union(search.Result(), b.expired(ctx, info, have.identity, have.upto))
	rest := slices.DeleteFunc(slices.Clone(have.segments), func(s *segment) bool { return s.upto > have.upto })
	var buffer []byte
	for len(rest) > 0 && ctx.Err() == nil && !b.stale.Load() {
		n, size := fitTogether(rest, deleted, int64(b.config.SegmentBytes))
		if n > 1 || size < rest[0].size-rest[0].size/16 {
			if err := errors.Join(b.rewrite(rest[:n], deleted, &buffer), b.writeTail()); err != nil {
				return err
			}
		}
		rest = rest[n:]
	}
	return nil
}

// fitTogether returns how many of the first segments fit into one without their deleted messages, and its size.
func fitTogether(segments []*segment, deleted surplus.List, sizeMax int64) (n int, size int64) {
	for _, s := range segments {
		remaining := s.size - deleted.Between(s.after, s.upto).Bytes()
		if n > 0 && size+remaining > sizeMax {
			break
		}
		n++
		size += remaining
	}
	return n, size
}

// rewrite replaces adjoining segments by one without the deleted messages.
func (c *Copy) rewrite(segments []*segment, deleted surplus.List, buffer *[]byte) error {
	joined := newBatch(segments[0].after)
	for _, s := range segments {
		file, err := s.readAll(buffer)
		if err == nil {
			err = joined.addSegment(s, file, func(seq uint64, _ string) bool { return deleted.Has(seq) })
		}
		if err != nil {
			c.discardDamaged(err)
			return nil
		}
	}
	return c.write(joined)
}
