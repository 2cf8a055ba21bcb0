package readcopy

import (
	"context"
	"errors"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

// ErrBehind means that the copy does not have all requested positions yet.
var ErrBehind = errors.New("the read copy is behind the log")

// ErrNoCopy means that the node has no replica, or cannot write its copy.
var ErrNoCopy = errors.New("this node has no read copy")

// Surplus returns the messages that are beyond inbox.messages_max in the log up to a position. With skipCleaned, it
// omits those that are known to be deleted. It reads all files of the copy.
func (c *Copy) Surplus(ctx context.Context, info *jetstream.StreamInfo, upto uint64, skipCleaned bool) (surplus.List, error) {
	if c.config.Dir == "" || c.failing.Load() {
		return nil, ErrNoCopy
	}
	var deleted surplus.Rule
	if skipCleaned {
		deleted = c.deletedRule(info)
	}
	search := surplus.NewSearch(provision.CountLimitOf(info).Rule(), deleted)
	if err := c.walk(ctx, identityOf(info), upto, search); err != nil {
		c.Wake()
		return nil, err
	}
	return search.Result(), nil
}

// walk gives a search all messages up to a position, the newest first. Segments may be replaced meanwhile.
func (c *Copy) walk(ctx context.Context, identity, upto uint64, search *surplus.Search) error {
	c.mu.RLock()
	have := c.contents
	head, _ := c.tail.head(have.upto)
	c.mu.RUnlock()
	if have.identity != identity || head.upto < upto || c.stale.Load() {
		return ErrBehind
	}
	add := func(subject string, seq uint64, size int64) {
		if seq >= have.first && seq <= upto {
			search.Add(subject, surplus.Message{Seq: seq, Size: size})
		}
	}
	for _, key := range slices.Backward(head.keys) {
		seq, subject, body := head.record(key)
		add(string(subject), seq, int64(len(body)))
	}
	upto = min(upto, head.after)
	var file []byte
	for ctx.Err() == nil {
		s, err := c.loadSegment(identity, upto, &file)
		if s == nil {
			return err
		}
		if err == nil {
			err = s.eachBlock(file, func(b *block) error {
				for _, e := range slices.Backward(b.entries) {
					add(b.subject, e.seq, e.size)
				}
				return nil
			})
		}
		if err != nil {
			c.discardDamaged(err)
			return ErrBehind
		}
		upto = s.after
	}
	return ctx.Err()
}

// loadSegment reads the newest segment that begins before a position into file. It returns nil if there is none.
func (c *Copy) loadSegment(identity, seq uint64, file *[]byte) (*segment, error) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if c.contents.identity != identity || c.contents.upto < seq {
		return nil, ErrBehind
	}
	for _, s := range slices.Backward(c.contents.segments) {
		if s.after < seq {
			*file = slices.Grow((*file)[:0], int(s.size))[:s.size]
			_, err := s.file.ReadAt(*file, 0)
			return s, err
		}
	}
	return nil, nil
}
