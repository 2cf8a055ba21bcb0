package readcopy

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/deletion"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

// blockReadCost is how many bytes of a sequential read cost as much as reading one block from the disk.
const blockReadCost = 32 << 10

// ErrBehind means that the copy does not have all requested positions yet.
var ErrBehind = errors.New("the read copy is behind the log")

// ErrNoCopy means that the node has no replica, or cannot write its copy.
var ErrNoCopy = errors.New("this node has no read copy")

// Surplus returns the messages that a rule does not keep in the log up to a position. With skipCleaned, it
// omits those that are known to be deleted.
func (c *Copy) Surplus(ctx context.Context, info *jetstream.StreamInfo, rule surplus.Rule, upto uint64, skipCleaned bool) (surplus.List, error) {
	if c.config.Dir == "" || c.failing.Load() {
		return nil, ErrNoCopy
	}
	var deleted surplus.Rule
	if skipCleaned {
		deleted = c.deletedRule(info)
	}
	search := surplus.NewSearch(rule, deleted, streams.GroupOf)
	if err := c.walk(ctx, identityOf(info), upto, search); err != nil {
		c.Wake()
		return nil, err
	}
	return search.Result(), nil
}

// walker gives a search the messages that can be surplus, the newest first.
type walker struct {
	search      *surplus.Search
	deletions   deletion.Record
	first, upto uint64            // of the positions that are left
	crowded     map[uint32]bool   // see crowdedHashes
	unfinished  map[string]uint32 // the subjects seen so far that can have older messages, with their hashes
	buffer      []byte
}

// walk runs a search over the messages up to a position. Segments may be replaced meanwhile.
//
// It reads only subjects with too many messages. In the part of the log that was cleaned before, it reads only those
// that have had a message since. Its cost therefore follows the writes to full rooms, and not the size of the store.
func (c *Copy) walk(ctx context.Context, identity, upto uint64, search *surplus.Search) error {
	c.mu.RLock()
	have := c.contents
	head, _ := c.tail.head(have.upto)
	c.mu.RUnlock()
	if have.identity != identity || head.upto < upto || c.stale.Load() {
		return ErrBehind
	}
	w := walker{search: search, deletions: c.config.Deletions, first: have.first, upto: upto, unfinished: map[string]uint32{}}
	var counted []*segment
	err := c.eachSegment(ctx, identity, min(upto, head.after), func(s *segment) error {
		counted = append(counted, s)
		return s.count(&w.buffer)
	})
	if err != nil {
		return err
	}
	w.crowded = crowdedHashes(counted, &head, search.KeepMin(have.first))
	for _, key := range slices.Backward(head.keys) {
		if hash := uint32(key >> 32); w.crowded[hash] {
			if err := w.add(hash, head.block(string(head.subject(key)), head.entry(key))); err != nil {
				return err
			}
		}
	}
	w.upto = min(upto, head.after)
	return c.eachSegment(ctx, identity, w.upto, w.addSegment)
}

// add takes the messages of one subject.
func (w *walker) add(hash uint32, b *block) error {
	if streams.IsChange(b.subject) { // the limit is for messages
		return nil
	}
	for _, e := range slices.Backward(b.entries) {
		if e.seq < w.first || e.seq > w.upto {
			continue
		}
		hidden := false
		if w.deletions.Latest() != 0 {
			m, err := b.message(e)
			if err != nil {
				return err
			}
			hidden = w.deletions.Hides(&m)
		}
		if !w.search.Add(b.subject, surplus.Message{Seq: e.seq, Size: e.size}, hidden) {
			delete(w.unfinished, b.subject)
			return nil
		}
		w.unfinished[b.subject] = hash
	}
	return nil
}

func (w *walker) addSegment(s *segment) (err error) {
	hashes := maps.Keys(w.crowded)
	if w.upto <= w.search.CleanUpto() {
		hashes = maps.Values(w.unfinished)
	}
	blocks := s.blocksOf(hashes)
	var file []byte
	if int64(len(blocks))*blockReadCost > s.size {
		file, err = s.readAll(&w.buffer)
		if err != nil {
			return err
		}
	}
	for _, i := range blocks {
		b, err := s.block(i, file)
		if err == nil {
			err = w.add(uint32(s.index[i]>>32), b)
		}
		if err != nil {
			return err
		}
	}
	w.upto = s.after
	return nil
}

// eachSegment calls read with the segments that begin before a position, the newest first.
func (c *Copy) eachSegment(ctx context.Context, identity, upto uint64, read func(*segment) error) error {
	for ctx.Err() == nil {
		s, err := c.readSegment(identity, upto, read)
		if s == nil {
			return err
		}
		upto = s.after
	}
	return ctx.Err()
}

// readSegment calls read with the newest segment that begins before a position. It returns nil if there is none.
func (c *Copy) readSegment(identity, seq uint64, read func(*segment) error) (*segment, error) {
	c.mu.RLock() // keeps the file open
	defer c.mu.RUnlock()
	if c.contents.identity != identity || c.contents.upto < seq {
		return nil, ErrBehind
	}
	for _, s := range slices.Backward(c.contents.segments) {
		if s.after >= seq {
			continue
		}
		if err := read(s); err != nil {
			c.discardDamaged(err)
			return nil, ErrBehind
		}
		return s, nil
	}
	return nil, nil
}
