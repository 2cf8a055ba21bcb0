package maintenance

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/admissions"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

const (
	unfollowsTogether = 64   // users whose follows end at the same time
	erasedTogether    = 1000 // users whose records are looked up together
)

// Recipients knows the records of jobs that list users.
type Recipients struct {
	// Of returns the users that a record lists.
	Of func(key string, record []byte) []string
	// Without returns the record without some users, or nil if it lists none of them.
	Without func(key string, record []byte, erased func(user string) bool) []byte
	// IsPayload reports whether a record is the message of a job. It may be nil.
	IsPayload func(key string) bool
}

func (r Recipients) isPayload(stream, subject string) bool {
	return stream == streams.Jobs && r.IsPayload != nil && r.IsPayload(strings.TrimPrefix(subject, streams.JobPrefix))
}

// Erase ends the follows of users, deletes their acknowledgements and admissions, and takes them out of all jobs. It
// returns the number of follows. The users' messages, and the bytes on the disks, are left to Sweep.
func (op *Operator) Erase(ctx context.Context, who deletion.Users, jobs Recipients) (follows int, err error) {
	info, err := op.client.LeaderInfo(ctx, streams.Messages)
	if err == nil {
		err = streams.PauseOf(info)
	}
	if err != nil {
		return 0, err
	}
	err = op.scanSide(ctx, streams.Jobs, streams.JobPrefix, func(key string, data []byte) error {
		_, err := op.rewriteJob(ctx, key, data, func(data []byte) []byte { return jobs.Without(key, data, who.Has) })
		return err
	})
	if err != nil {
		return 0, err
	}
	users, err := op.namesOf(ctx, who)
	if err != nil {
		return 0, err
	}
	for some := range slices.Chunk(users, erasedTogether) {
		n, err := op.endFollows(ctx, some)
		if err == nil {
			err = op.deleteAcks(ctx, some)
		}
		if err != nil {
			return 0, err
		}
		follows += n
	}
	return follows, nil
}

// namesOf returns the listed users, or those with the prefix who have follows, acknowledgements or admissions.
func (op *Operator) namesOf(ctx context.Context, who deletion.Users) ([]string, error) {
	if who.Prefix == "" {
		return who.Names, nil
	}
	found := map[string]bool{}
	for _, side := range sideStreams {
		if side.name == streams.Jobs {
			continue
		}
		err := op.scanSide(ctx, side.name, side.prefix, func(name string, _ []byte) error {
			if user := store.UserOf(name); who.Has(user) {
				found[user] = true
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return slices.Collect(maps.Keys(found)), nil
}

// newest calls each with the index, data and position of those subjects that have a record.
func (op *Operator) newest(ctx context.Context, stream string, subjects []string, each func(i int, data []byte, seq uint64)) error {
	queries := make([][]byte, len(subjects))
	for i, subject := range subjects {
		queries[i] = streams.NewestOf(subject)
	}
	return op.client.Retry(ctx, func(ctx context.Context) error {
		return op.client.GetManyFromLeader(ctx, stream, queries, func(i int, data []byte, seq uint64) {
			if seq > 0 {
				each(i, data, seq)
			}
		})
	})
}

func (op *Operator) endFollows(ctx context.Context, users []string) (follows int, err error) {
	subjects, counts := make([]string, len(users)), make([]int, len(users))
	for i, user := range users {
		subjects[i] = streams.FollowsSubject(user)
	}
	if err := op.newest(ctx, streams.Follows, subjects, func(i int, data []byte, _ uint64) { counts[i] = countFollows(data) }); err != nil {
		return 0, err
	}
	var writes errgroup.Group
	writes.SetLimit(unfollowsTogether)
	for i, user := range users {
		if counts[i] > 0 {
			writes.Go(func() error { return op.unfollowAll(ctx, user) })
		}
		if op.config.Belongs(user) { // a move leaves a record behind
			follows += counts[i]
		}
	}
	return follows, writes.Wait()
}

// endsErasedFollows reports whether a record of follows is that of unfollowAll. It names the user until the next sweep.
func (op *Operator) endsErasedFollows(user string, data []byte) bool {
	return op.config.Deletions.ErasedAt(user) > 0 && countFollows(data) == 0
}

func countFollows(data []byte) int {
	var record streams.FollowsRecord
	_ = json.Unmarshal(data, &record) // a damaged record has no follows
	return len(record.Groups)
}

// unfollowAll ends a user's follows with a record, because nodes do not notice a deletion.
func (op *Operator) unfollowAll(ctx context.Context, user string) error {
	none, _ := json.Marshal(streams.FollowsRecord{Groups: []string{}})
	if _, err := op.client.Append(ctx, streams.FollowsSubject(user), none); err != nil {
		return err
	}
	op.config.Spread(ctx, user) // for a node that misses it, see ForgetFollows and ReloadFollows in package feed
	return nil
}

func (op *Operator) deleteAcks(ctx context.Context, users []string) error {
	var subjects []string
	for _, user := range users {
		subjects = append(subjects, streams.AckSubject(user), streams.AckSubject(store.GroupsOf(user)), admissions.Subject(user))
	}
	var positions []uint64
	if err := op.newest(ctx, streams.Acks, subjects, func(_ int, _ []byte, seq uint64) { positions = append(positions, seq) }); err != nil {
		return err
	}
	return op.client.Delete(ctx, streams.Acks, positions)
}

// rewriteJob replaces a record of the stream of jobs, unless change returns nil. It reports whether the version with
// this data is gone.
func (op *Operator) rewriteJob(ctx context.Context, key string, data []byte, change func([]byte) []byte) (replaced bool, err error) {
	if change(data) == nil {
		return false, nil
	}
	for { // another erasure may change the same record
		data, revision, err := op.client.Get(ctx, key)
		if err != nil {
			return false, err
		}
		if data = change(data); data == nil {
			return true, nil
		}
		if done, err := op.client.Put(ctx, key, data, revision); done || err != nil {
			return done, err
		}
	}
}
