package maintenance

import (
	"context"
	"encoding/json"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/admissions"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// unfollowsTogether limits the users whose follows end at the same time.
const unfollowsTogether = 64

// Recipients knows the records of jobs that list users.
type Recipients struct {
	// Of returns the users that a record lists.
	Of func(key string, record []byte) []string
	// Without returns the record without some users, or nil if it lists none of them.
	Without func(key string, record []byte, erased func(user string) bool) []byte
}

// Erase ends the follows of users, deletes their acknowledgements and admissions, and takes them out of all jobs. It
// returns the number of follows. The users' messages, and the bytes on the disks, are left to Sweep.
func (op *Operator) Erase(ctx context.Context, users []string, jobs Recipients) (follows int, err error) {
	info, err := op.client.LeaderInfo(ctx, streams.Messages)
	if err == nil {
		err = streams.PauseOf(info)
	}
	if err != nil {
		return 0, err
	}
	users = slices.Sorted(slices.Values(users))
	erased := func(user string) bool {
		_, found := slices.BinarySearch(users, user)
		return found
	}
	err = op.scanSide(ctx, streams.Jobs, streams.JobPrefix, func(key string, data []byte) error {
		_, err := op.rewriteJob(ctx, key, data, func(data []byte) []byte { return jobs.Without(key, data, erased) })
		return err
	})
	if err != nil {
		return 0, err
	}
	if follows, err = op.endFollows(ctx, users); err != nil {
		return 0, err
	}
	return follows, op.deleteAcks(ctx, users)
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
