package maintenance

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/engine"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/admissions"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// erasure is an entry of the log of erasures. The log tells each replica which deleted records to overwrite on its
// disk, also a replica that was down at the time. It holds hashes, not names.
type erasure struct {
	User  []byte            `json:"user"`  // SHA-256 of the name as it is written in a subject
	Upto  map[string]uint64 `json:"upto"`  // by stream: the user's records up to here are deleted
	After map[string]uint64 `json:"after"` // by stream: a position that was written after the deletion
	// Begun is set instead in an entry that precedes the deletion of the user's messages up to that position. The read
	// copies drop them, so that none of them is served if the erasure is interrupted before its last entry.
	Begun uint64 `json:"begun,omitempty"`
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
func (op *Operator) Erase(ctx context.Context, user string, jobs Recipients) (done Erased, err error) {
	info, err := op.client.LeaderInfo(ctx, streams.Messages)
	if err == nil {
		err = streams.PauseOf(info)
	}
	if err != nil {
		return done, err
	}
	for _, r := range streams.StateOf(info, 0).Replicas {
		done.Replicas = append(done.Replicas, r.Node)
	}
	done.Groups, err = op.unfollowAll(ctx, user)
	if err != nil {
		return done, err
	}
	// A caller that hangs up must not leave deleted records that no replica overwrites. Each request has its own timeout.
	ctx = context.WithoutCancel(ctx)
	hash := sha256.Sum256(streams.AppendName(nil, []byte(user)))
	e := erasure{User: hash[:], Upto: map[string]uint64{}, After: map[string]uint64{}}
	for _, s := range []struct {
		stream, blank string
		subjects      []string
	}{
		{streams.Jobs, streams.JobPrefix + streams.Blank, nil}, // first, so that no job sends the user more
		{streams.Messages, streams.GroupPrefix + streams.Blank, nil},
		{streams.Follows, streams.FollowsPrefix + streams.Blank, []string{streams.FollowsSubject(user)}},
		{streams.Acks, streams.AckPrefix + streams.Blank, []string{streams.AckSubject(user), streams.AckSubject(store.GroupsOf(user)), admissions.Subject(user)}},
	} {
		info, err = op.client.LeaderInfo(ctx, s.stream)
		if err != nil {
			return done, err
		}
		if info.State.LastSeq == 0 {
			continue
		}
		switch s.stream {
		case streams.Jobs:
			err = op.leaveJobs(ctx, user, jobs)
		case streams.Messages:
			done.Messages, err = op.eraseMessages(ctx, info, e.User, streams.MessageSubject(false, []byte(user)))
		}
		for _, subject := range s.subjects {
			if err == nil {
				err = op.client.Purge(ctx, s.stream, subject, info.State.LastSeq)
			}
		}
		if err != nil {
			return done, err
		}
		e.Upto[s.stream] = info.State.LastSeq
		e.After[s.stream], err = op.client.Append(ctx, s.blank, nil)
		if err != nil {
			return done, err
		}
	}
	done.Entry, err = op.logErasure(ctx, &e)
	return done, err
}

// unfollowAll ends a user's follows with a record, because nodes do not notice a deletion.
func (op *Operator) unfollowAll(ctx context.Context, user string) (int, error) {
	var record streams.FollowsRecord
	err := op.client.Retry(ctx, func(ctx context.Context) (err error) {
		record, _, err = op.client.FollowsOf(ctx, user)
		return err
	})
	if err != nil || len(record.Groups) == 0 {
		return 0, err
	}
	none, _ := json.Marshal(streams.FollowsRecord{Groups: []string{}})
	if _, err := op.client.Append(ctx, streams.FollowsSubject(user), none); err != nil {
		return 0, err
	}
	op.config.Spread(ctx, user) // for a node that misses it, see ForgetFollows and ReloadFollows in package feed
	return len(record.Groups), nil
}

// leaveJobs replaces each record of a job that lists the user.
func (op *Operator) leaveJobs(ctx context.Context, user string, jobs Recipients) error {
	return op.scanSide(ctx, streams.Jobs, streams.JobPrefix, func(key string, data []byte) error {
		if jobs.Without(key, data, user) == nil {
			return nil
		}
		for { // another erasure may change the same record
			data, revision, err := op.client.Get(ctx, key)
			if err != nil {
				return err
			}
			data = jobs.Without(key, data, user)
			if data == nil {
				return nil
			}
			if done, err := op.client.Put(ctx, key, data, revision); done || err != nil {
				return err
			}
		}
	})
}

func (op *Operator) logErasure(ctx context.Context, e *erasure) (uint64, error) {
	err := op.client.Retry(ctx, func(ctx context.Context) error {
		_, err := op.client.JS.Stream(ctx, streams.Erasures)
		if errors.Is(err, jetstream.ErrStreamNotFound) {
			_, err = op.client.JS.CreateStream(ctx, jetstream.StreamConfig{Name: streams.Erasures, Subjects: []string{streams.ErasureSubject},
				Storage: jetstream.FileStorage, Replicas: op.client.Replicas, FirstSeq: op.client.Shard.FirstPosition(time.Now()), Duplicates: streams.RetryDelay})
		}
		return err
	})
	if err != nil && !errors.Is(err, jetstream.ErrStreamNameAlreadyInUse) {
		return 0, err
	}
	data, _ := json.Marshal(e)
	return op.client.Append(ctx, streams.ErasureSubject, data)
}

// Erasures is what a replica must do for a part of the log of erasures. Entry is 0 if that part is empty.
type Erasures struct {
	engine.Wipe
	Finished []uint64 // the entries that end an erasure
	// CoversCopy reports whether the read copy must drop a message. It covers no position after CopyUpto.
	CoversCopy func(seq uint64, subject []byte) bool
	CopyUpto   uint64
}

// Erasures reads the log's entries after a position.
func (op *Operator) Erasures(ctx context.Context, after uint64, jobs Recipients) (w Erasures, err error) {
	type key struct {
		stream string
		user   [sha256.Size]byte
	}
	upto, copied := map[key]uint64{}, map[[sha256.Size]byte]uint64{}
	w.After = map[string]uint64{}
	err = op.client.Scan(ctx, streams.Range{Stream: streams.Erasures, After: after, Upto: streams.Unlimited}, func(s *streams.Record) error {
		var e erasure
		w.Entry = s.Seq
		if json.Unmarshal(s.Data, &e) != nil || len(e.User) != sha256.Size {
			return nil
		}
		if e.Begun == 0 {
			w.Finished = append(w.Finished, s.Seq)
		}
		user := [sha256.Size]byte(e.User)
		for stream, seq := range e.Upto {
			k := key{stream, user}
			upto[k], w.After[stream] = max(upto[k], seq), max(w.After[stream], e.After[stream])
		}
		copied[user] = max(copied[user], e.Begun, e.Upto[streams.Messages])
		w.CopyUpto = max(w.CopyUpto, e.Begun, e.After[streams.Messages])
		return nil
	})
	w.CoversCopy = func(seq uint64, subject []byte) bool {
		name, ok := bytes.CutPrefix(subject, []byte(streams.UserPrefix))
		return ok && seq <= copied[sha256.Sum256(name)]
	}
	groupsOf := streams.AppendName(nil, []byte(store.GroupsOf("")))
	w.Covers = func(stream string, seq uint64, subject, payload []byte) bool {
		erased := func(name []byte) bool { return seq <= upto[key{stream, sha256.Sum256(name)}] }
		for _, prefix := range []string{streams.UserPrefix, streams.FollowsPrefix, streams.AckPrefix} {
			if name, ok := bytes.CutPrefix(subject, []byte(prefix)); ok {
				return erased(name) || prefix == streams.AckPrefix && erased(bytes.TrimPrefix(bytes.TrimPrefix(name, groupsOf), groupsOf)) // twice for admissions
			}
		}
		if key, ok := strings.CutPrefix(string(subject), streams.JobPrefix); ok {
			for _, user := range jobs.Of(key, payload) {
				if erased(streams.AppendName(nil, []byte(user))) {
					return true
				}
			}
		}
		return false
	}
	return w, err
}
