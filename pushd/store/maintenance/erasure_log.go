package maintenance

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// erasure is an entry of the log of erasures. The log tells each replica which deleted records to overwrite on its
// disk, also a replica that was down at the time. It holds hashes, not names.
type erasure struct {
	After map[string]uint64 `json:"after,omitempty"` // by stream: a position that was written after the deletions

	// Rules are pairs of a deletion.Key and a position. Stream has no record with that key up to there any more.
	Stream   string       `json:"stream,omitempty"`
	Rules    [][2]uint64  `json:"rules,omitempty"`
	Prefixes []int        `json:"prefixes,omitempty"` // see deletion.Targets
	Payloads *jobPayloads `json:"payloads,omitempty"`
	Swept    *Mark        `json:"swept,omitempty"` // set in the last entry of a sweep

	// Release 0.8.0 has written these fields instead, for one user.
	User []byte            `json:"user,omitempty"` // SHA-256 of the name as it is written in a subject
	Upto map[string]uint64 `json:"upto,omitempty"` // by stream: the user's records up to here are deleted
}

// jobPayloads says which messages of jobs are gone from their stream. A job drops its message when it ends, so a sweep
// cannot tell whether a back end has deleted that message too.
type jobPayloads struct {
	Upto   uint64   `json:"upto"`
	Except []uint64 `json:"except,omitempty"`
}

// onePosition is the key of a rule that covers only the record at its position.
const onePosition = 0

// Mark says which deletions a sweep has covered.
type Mark struct {
	Upto   int64  `json:"upto"`   // see deletion.Record.Latest
	Digest uint64 `json:"digest"` // see deletion.Record.Digest
}

func (op *Operator) logErasure(ctx context.Context, e *erasure) error {
	err := op.client.Retry(ctx, func(ctx context.Context) error {
		_, err := op.client.JS.Stream(ctx, streams.Erasures)
		if errors.Is(err, jetstream.ErrStreamNotFound) {
			_, err = op.client.JS.CreateStream(ctx, jetstream.StreamConfig{Name: streams.Erasures, Subjects: []string{streams.ErasureSubject},
				Storage: jetstream.FileStorage, Replicas: op.client.Replicas, FirstSeq: op.client.Shard.FirstPosition(time.Now()), Duplicates: streams.RetryDelay})
		}
		return err
	})
	if err != nil && !errors.Is(err, jetstream.ErrStreamNameAlreadyInUse) {
		return err
	}
	data, _ := json.Marshal(e)
	_, err = op.client.Append(ctx, streams.ErasureSubject, data)
	return err
}

// Swept returns the mark of the last sweep. It is zero if there was none, or if a later one has not finished.
func (op *Operator) Swept(ctx context.Context) (Mark, error) {
	ctx, cancel := context.WithTimeout(ctx, streams.UpdateTimeout)
	defer cancel()
	data, _, err := op.client.GetIfExists(ctx, streams.Erasures, streams.NewestOf(streams.ErasureSubject))
	var e erasure
	if json.Unmarshal(data, &e) != nil || e.Swept == nil {
		return Mark{}, err
	}
	return *e.Swept, err
}

// Erasures reads the log's entries after a position, and returns what a replica must do for them. Entry is 0 if there
// are none.
func (op *Operator) Erasures(ctx context.Context, after uint64, jobs Recipients) (w engine.Wipe, err error) {
	c := coverage{jobs: jobs, upto: map[streamKey]uint64{}, positions: map[uint64]bool{}, users: map[streamUser]uint64{}}
	w.After, w.Covers = map[string]uint64{}, c.covers
	err = op.client.Scan(ctx, streams.Range{Stream: streams.Erasures, After: after, Upto: streams.Unlimited}, func(s *streams.Record) error {
		var e erasure
		w.Entry = s.Seq
		if json.Unmarshal(s.Data, &e) != nil {
			return nil
		}
		c.add(&e)
		for stream, seq := range e.After {
			w.After[stream] = max(w.After[stream], seq)
		}
		if e.Swept != nil {
			w.Upto = max(w.Upto, e.Swept.Upto)
		}
		return nil
	})
	return w, err
}

// coverage is the sum of some entries.
type coverage struct {
	jobs      Recipients
	upto      map[streamKey]uint64
	positions map[uint64]bool // of messages
	prefixes  []int
	payloads  jobPayloads
	users     map[streamUser]uint64
}

type streamKey struct {
	stream string
	key    deletion.Key
}

type streamUser struct {
	stream string
	user   [sha256.Size]byte
}

func (c *coverage) add(e *erasure) {
	for _, rule := range e.Rules {
		if k := (streamKey{e.Stream, deletion.Key(rule[0])}); k.key == onePosition {
			c.positions[rule[1]] = true
		} else {
			c.upto[k] = max(c.upto[k], rule[1])
		}
	}
	if e.Payloads != nil && e.Payloads.Upto >= c.payloads.Upto {
		c.payloads = *e.Payloads
	}
	c.prefixes = slices.Compact(slices.Sorted(slices.Values(append(c.prefixes, e.Prefixes...))))
	if len(e.User) == sha256.Size {
		for stream, seq := range e.Upto {
			k := streamUser{stream, [sha256.Size]byte(e.User)}
			c.users[k] = max(c.users[k], seq)
		}
	}
}

func (c *coverage) covers(stream string, seq uint64, subject, payload []byte) bool {
	hasKey := func(key deletion.Key) bool { return seq <= c.upto[streamKey{stream, key}] }
	var keys [8]deletion.Key
	isErased := func(user string) bool {
		return slices.ContainsFunc(deletion.AppendUserKeys(keys[:0], []byte(user), c.prefixes), hasKey) ||
			len(c.users) > 0 && seq <= c.users[streamUser{stream, sha256.Sum256(streams.AppendName(nil, []byte(user)))}]
	}
	if c.jobs.isPayload(stream, string(subject)) {
		return seq <= c.payloads.Upto && !slices.Contains(c.payloads.Except, seq)
	}
	if stream != streams.Messages {
		return slices.ContainsFunc(usersOf(stream, string(subject), payload, c.jobs), isErased)
	}
	var m store.Message
	if !streams.ReadMessage(&m, string(subject), nil, payload) {
		return false
	}
	return c.positions[seq] || slices.ContainsFunc(deletion.AppendKeys(keys[:0], &m, c.prefixes), hasKey) ||
		len(c.users) > 0 && bytes.HasPrefix(subject, []byte(streams.UserPrefix)) && isErased(string(m.To))
}

// usersOf returns the users whom a record of a side stream names.
func usersOf(stream, subject string, data []byte, jobs Recipients) []string {
	if stream == streams.Jobs {
		return jobs.Of(strings.TrimPrefix(subject, streams.JobPrefix), data)
	}
	if name, ok := streams.ReadName(nil, subject[strings.LastIndexByte(subject, '.')+1:]); ok {
		return []string{store.UserOf(string(name))}
	}
	return nil
}
