package inbox

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/cluster/engine"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// The log of erasures tells each replica which deleted records to overwrite on its disk, also a
// replica that was down at the time. It holds hashes, not names.
const (
	streamErasures  = "PUSH_ERASURES"
	subjectErasures = "push.e"
)

// blank is a name that appendName never writes. Its records mean nothing.
const blank = "="

// erasure is an entry of the log.
type erasure struct {
	User  []byte            `json:"user"`  // SHA-256 of the name as it is written in a subject
	Upto  map[string]uint64 `json:"upto"`  // by stream: the user's records up to here are deleted
	After map[string]uint64 `json:"after"` // by stream: a position that was written after the deletion
}

// Recipients knows the records of jobs that list users.
type Recipients struct {
	// Of returns the users that a record lists.
	Of func(key string, record []byte) []string
	// Without returns the record without a user, or nil if it does not list the user.
	Without func(key string, record []byte, user string) []byte
}

// Erased is the result of Erase.
type Erased struct {
	Entry    uint64 // in the log of erasures
	Messages uint64
	Groups   int      // that the user followed
	Replicas []string // names of the servers
}

// Erase deletes a user's messages, acknowledgements and follows, and takes the user out of all
// jobs. The bytes stay on the disks until each replica has applied the entry; see Erasures.
func (b *Inbox) Erase(ctx context.Context, user string, jobs Recipients) (done Erased, err error) {
	info, err := b.leaderInfo(ctx, streamMessages)
	if err == nil {
		err = pauseOf(info)
	}
	if err != nil {
		return done, err
	}
	for _, r := range stateOf(info, 0).Replicas {
		done.Replicas = append(done.Replicas, r.Node)
	}
	if done.Groups, err = b.unfollowAll(ctx, user); err != nil {
		return done, err
	}
	if done.Messages, err = b.countMessages(ctx, subjectOf(false, []byte(user))); err != nil {
		return done, err
	}
	hash := sha256.Sum256(appendName(nil, []byte(user)))
	e := erasure{User: hash[:], Upto: map[string]uint64{}, After: map[string]uint64{}}
	for _, s := range []struct {
		stream, blank string
		subjects      []string
	}{
		{streamJobs, subjectJob + blank, nil}, // first, so that no job sends the user more
		{streamMessages, subjectGroup + blank, []string{subjectOf(false, []byte(user))}},
		{streamFollows, subjectFollows + blank, []string{followsSubject(user)}},
		{streamFloors, subjectFloor + blank, []string{floorSubject(user), floorSubject(store.GroupsOf(user))}},
	} {
		if info, err = b.leaderInfo(ctx, s.stream); err != nil {
			return done, err
		}
		if info.State.LastSeq == 0 {
			continue
		}
		if s.stream == streamJobs {
			err = b.leaveJobs(ctx, user, jobs)
		}
		for _, subject := range s.subjects {
			err = errors.Join(err, b.purge(ctx, s.stream, subject, info.State.LastSeq))
		}
		if err != nil {
			return done, err
		}
		e.Upto[s.stream] = info.State.LastSeq
		if e.After[s.stream], err = b.append(ctx, s.blank, nil); err != nil {
			return done, err
		}
	}
	done.Entry, err = b.logErasure(ctx, &e)
	return done, err
}

// append writes a record that may be written twice, and returns its position.
func (b *Inbox) append(ctx context.Context, subject string, data []byte) (seq uint64, err error) {
	err = b.retry(ctx, func(ctx context.Context) error {
		ack, err := b.js.Publish(ctx, subject, data)
		if err == nil {
			seq = ack.Sequence
		}
		return err
	})
	return seq, err
}

// unfollowAll ends a user's follows with a record, because nodes do not notice a deletion.
func (b *Inbox) unfollowAll(ctx context.Context, user string) (int, error) {
	var groups []string
	err := b.retry(ctx, func(ctx context.Context) (err error) {
		groups, _, err = b.followed(ctx, user)
		return err
	})
	if err != nil || len(groups) == 0 {
		return 0, err
	}
	none, _ := json.Marshal(record{[]string{}})
	if _, err := b.append(ctx, followsSubject(user), none); err != nil {
		return 0, err
	}
	b.Spread(ctx, user) // for a node that misses it, see Forget and ReloadFollows
	return len(groups), nil
}

func (b *Inbox) countMessages(ctx context.Context, subject string) (n uint64, err error) {
	err = b.retry(ctx, func(ctx context.Context) error {
		s, err := b.js.Stream(ctx, streamMessages)
		if err != nil {
			return err
		}
		info, err := s.Info(ctx, jetstream.WithSubjectFilter(subject))
		if err == nil {
			n = info.State.Subjects[subject]
		}
		return err
	})
	return n, err
}

// leaveJobs replaces each record of a job that lists the user.
func (b *Inbox) leaveJobs(ctx context.Context, user string, jobs Recipients) error {
	return b.scanSide(ctx, streamJobs, subjectJob, func(key string, data []byte) error {
		if jobs.Without(key, data, user) == nil {
			return nil
		}
		for { // another erasure may change the same record
			data, revision, err := b.Get(ctx, key)
			if err != nil {
				return err
			}
			if data = jobs.Without(key, data, user); data == nil {
				return nil
			}
			if done, err := b.Put(ctx, key, data, revision); done || err != nil {
				return err
			}
		}
	})
}

func (b *Inbox) logErasure(ctx context.Context, e *erasure) (uint64, error) {
	err := b.retry(ctx, func(ctx context.Context) error {
		_, err := b.js.Stream(ctx, streamErasures)
		if errors.Is(err, jetstream.ErrStreamNotFound) {
			_, err = b.js.CreateStream(ctx, jetstream.StreamConfig{Name: streamErasures, Subjects: []string{subjectErasures},
				Storage: jetstream.FileStorage, Replicas: b.Replicas, FirstSeq: b.Shard.FirstPosition(time.Now()), Duplicates: again})
		}
		return err
	})
	if err != nil && !errors.Is(err, jetstream.ErrStreamNameAlreadyInUse) {
		return 0, err
	}
	data, _ := json.Marshal(e)
	return b.append(ctx, subjectErasures, data)
}

// Erasures returns the records to overwrite for the log's entries after a position, and the numbers
// of those entries.
func (b *Inbox) Erasures(ctx context.Context, after uint64, jobs Recipients) (w engine.Wipe, entries []uint64, err error) {
	type key struct {
		stream string
		user   [sha256.Size]byte
	}
	upto := map[key]uint64{}
	w.After = map[string]uint64{}
	err = b.scan(ctx, streamErasures, after, unlimited, func(s *scanned) error {
		var e erasure
		if w.Entry, entries = s.seq, append(entries, s.seq); json.Unmarshal(s.data, &e) != nil || len(e.User) != sha256.Size {
			return nil
		}
		for stream, seq := range e.Upto {
			k := key{stream, [sha256.Size]byte(e.User)}
			upto[k], w.After[stream] = max(upto[k], seq), max(w.After[stream], e.After[stream])
		}
		return nil
	})
	groupsOf := appendName(nil, []byte(store.GroupsOf("")))
	w.Covers = func(stream string, seq uint64, subject, payload []byte) bool {
		erased := func(name []byte) bool { return seq <= upto[key{stream, sha256.Sum256(name)}] }
		for _, prefix := range []string{subjectUser, subjectFollows, subjectFloor} {
			if name, ok := bytes.CutPrefix(subject, []byte(prefix)); ok {
				return erased(name) || prefix == subjectFloor && erased(bytes.TrimPrefix(name, groupsOf))
			}
		}
		if key, ok := strings.CutPrefix(string(subject), subjectJob); ok {
			for _, user := range jobs.Of(key, payload) {
				if erased(appendName(nil, []byte(user))) {
					return true
				}
			}
		}
		return false
	}
	return w, entries, err
}

// Forget drops what this node holds of a user in memory: unwritten acknowledgements, cached
// messages and, once Erase has deleted them, the follows.
func (b *Inbox) Forget(user string, deleted bool) {
	b.floors.mu.Lock()
	delete(b.floors.dirty, user)
	delete(b.floors.dirty, store.GroupsOf(user))
	b.floors.mu.Unlock()
	b.reader.recent.Store(nil)
	if deleted && b.follows.cache == nil {
		b.follows.tail.giving.Lock()
		defer b.follows.tail.giving.Unlock()
		b.follows.set(b.follows.id([]byte(user)), nil)
	}
}

// ReloadFollows makes the node read all follows again, because it has missed an erasure.
func (b *Inbox) ReloadFollows() { b.follows.stale.Store(true) }
