// Package admissions stores since when a back end has added a user to each group. A user has one Record, which lies
// beside the acknowledgements and expires like them.
//
// Release 0.9.0 also records each join there. Those entries still count, and Admit writes more while a client may meet
// a node of that release.
package admissions

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"hash/maphash"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

const (
	collectTime = 5 * time.Millisecond // joins within this time share their requests to the store
	retryDelay  = time.Second
	writeBatch  = 256
	pendingMax  = 1 << 18 // changes that wait for the store; about 30 MB
	recentSize  = 1 << 17 // entries of Table.recent; 1 MiB
	recentTime  = 10 * time.Minute
)

// Table collects admissions, and writes them while Run runs. Its methods may be called from any goroutine.
type Table struct {
	client *streams.Client
	rights store.Rights
	paused func() bool // maintenance forbids writes
	wake   chan struct{}
	seed   maphash.Seed

	mu      sync.Mutex
	pending map[string][]change // by user, oldest first, until the store has them
	count   int                 // of the changes in pending
	// recent has hashes of the latest joins. It spares the store a request for each poll of a client.
	recent []uint64
	closed bool
}

// New returns a Table. paused reports whether maintenance forbids writes.
func New(client *streams.Client, rights store.Rights, paused func() bool) *Table {
	return &Table{client: client, rights: rights, paused: paused, wake: make(chan struct{}, 1), seed: maphash.MakeSeed(),
		pending: map[string][]change{}}
}

// join identifies an admission in Table.recent. After anything that may have ended the admission, a join is a new one.
type join struct {
	user, group  string
	after, moved int64
}

// Admit implements store.Reader.
func (t *Table) Admit(a store.Admission) bool {
	period := time.Now().UnixNano() / int64(min(recentTime, t.client.Knobs.RenewAdmissions()))
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed || t.count >= pendingMax {
		return false
	}
	if t.recent == nil {
		t.recent = make([]uint64, recentSize)
	}
	for i, group := range a.Groups {
		c := change{group: group, at: a.Since, returning: a.Returning}
		if i < len(a.After) {
			c.after = a.After[i]
		}
		hash := maphash.Comparable(t.seed, join{a.User, group, c.after, t.rights.LastMoved(a.User, group)})
		if entry := &t.recent[hash%recentSize]; *entry != hash+uint64(period) {
			*entry = hash + uint64(period)
			t.add(a.User, c)
		}
	}
	return true
}

// WasMoved reports whether a user's time in a group may have been interrupted.
func (t *Table) WasMoved(user, group string) bool { return t.rights.LastMoved(user, group) != 0 }

// WasRevoked reports whether a back end may have taken the right to a group from a user.
func (t *Table) WasRevoked(user, group string) bool { return t.rights.RightsEnded(user, group) != 0 }

// add queues a change. The caller holds t.mu.
func (t *Table) add(user string, c change) {
	t.pending[user] = append(t.pending[user], c)
	t.count++
	t.writeSoon()
}

func (t *Table) writeSoon() {
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// SetMember admits a user to a group from the present end of the store on, or ends their admission. It returns when
// the store has the change.
func (t *Table) SetMember(ctx context.Context, user, group string, in bool) error {
	ctx, cancel := context.WithTimeout(ctx, t.client.Knobs.Timeout.Get())
	defer cancel()
	info, err := t.client.LeaderInfo(ctx, streams.Messages)
	if err != nil {
		return err
	}
	c := change{group: group, at: info.State.LastSeq, after: t.rights.RightsEnded(user, group), ended: !in}
	return t.store(ctx, map[string][]change{user: {c}}, t.fromLeader)
}

// Forget drops the unwritten changes of a user.
func (t *Table) Forget(user string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.count -= len(t.pending[user])
	delete(t.pending, user)
	clear(t.recent)
}

// Load returns the records of users, with this node's unwritten changes.
func (t *Table) Load(ctx context.Context, users []string) (map[string]*Record, error) {
	unwritten := t.unwritten(users) // first, because a write may finish during the read
	stored, err := t.fromLeader(ctx, users)
	records := make(map[string]*Record, len(users))
	for _, user := range users {
		records[user] = new(Parse(stored[user].Data))
		t.apply(user, records[user], unwritten[user])
	}
	return records, err
}

func (t *Table) unwritten(users []string) map[string][]change {
	t.mu.Lock()
	defer t.mu.Unlock()
	changes := make(map[string][]change, len(users))
	for _, user := range users {
		changes[user] = t.pending[user]
	}
	return changes
}

// apply ends the admissions that a revocation has voided, so that the record keeps that fact for longer than the
// revocation lasts. It then applies the changes that are not void themselves.
func (t *Table) apply(user string, r *Record, changes []change) (changed bool) {
	now := time.Now()
	changed = r.endRevoked(func(group string) int64 { return t.rights.RightsEnded(user, group) })
	for _, c := range changes {
		if c.ended || c.after >= t.rights.RightsEnded(user, c.group) {
			changed = r.apply(c, now, t.client.Knobs.RenewAdmissions()) || changed
		}
	}
	return changed
}

// Run writes the changes until ctx is done, and then makes a last attempt.
func (t *Table) Run(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-t.wake:
			streams.Sleep(ctx, collectTime)
			if t.write(ctx) != nil {
				streams.Sleep(ctx, retryDelay)
				t.writeSoon()
			}
		}
	}
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	last, cancel := context.WithTimeout(context.Background(), streams.RequestTimeout)
	defer cancel()
	if err := t.write(last); err != nil {
		t.client.Log.Warn("inbox: cannot store the last admissions to groups; those members may get a gap in place of stored messages", "err", err)
	}
}

// write stores all pending changes. It stops at the first error.
func (t *Table) write(ctx context.Context) error {
	t.mu.Lock()
	all := slices.Collect(maps.Keys(t.pending))
	t.mu.Unlock()
	for users := range slices.Chunk(all, writeBatch) {
		changes := t.unwritten(users)
		soon, cancel := context.WithTimeout(ctx, streams.RequestTimeout)
		err := t.store(soon, changes, t.fromReplica)
		cancel()
		if err != nil {
			return err
		}
		t.written(changes)
	}
	return nil
}

func (t *Table) written(changes map[string][]change) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for user, done := range changes {
		n := min(len(done), len(t.pending[user])) // fewer after Forget
		t.count -= n
		t.pending[user] = t.pending[user][n:]
		if len(t.pending[user]) == 0 {
			delete(t.pending, user)
		}
	}
	if t.count == 0 { // a map keeps the memory of a storm
		t.pending = map[string][]change{}
	}
}

// readFunc returns the stored records of users. A user without a record has the zero value.
type readFunc func(ctx context.Context, users []string) (map[string]streams.Direct, error)

// store applies changes with a compare-and-swap for each user, because other nodes write the same records.
func (t *Table) store(ctx context.Context, changes map[string][]change, read readFunc) error {
	for users := slices.Collect(maps.Keys(changes)); len(users) > 0; read = t.fromLeader {
		if !t.client.Conn.IsConnected() || t.paused() {
			return store.ErrUnavailable
		}
		stored, err := read(ctx, users)
		if err != nil {
			return err
		}
		var swaps []streams.Swap
		var swapped, conflicts []string
		for _, user := range users {
			if r := Parse(stored[user].Data); t.apply(user, &r, changes[user]) {
				data, _ := json.Marshal(r) // only strings and numbers
				swaps = append(swaps, streams.Swap{Subject: Subject(user), Data: data, Revision: stored[user].Seq})
				swapped = append(swapped, user)
			}
		}
		var refusal error
		err = t.client.SwapMany(ctx, swaps, func(i int, err error) {
			if streams.IsConflict(err) {
				conflicts = append(conflicts, swapped[i])
			} else {
				refusal = cmp.Or(refusal, err)
			}
		})
		if err := errors.Join(err, refusal); err != nil {
			return err
		}
		users = conflicts
		if len(users) > 0 {
			streams.Sleep(ctx, streams.ResendDelay)
		}
	}
	return nil
}

// Subject returns the subject of a user's record in the stream streams.Acks.
func Subject(user string) string { return streams.AckSubject(store.AdmissionsOf(user)) }

// fromReplica costs the store less than fromLeader, but may lack the newest change.
func (t *Table) fromReplica(ctx context.Context, users []string) (map[string]streams.Direct, error) {
	return t.readEach(users, func(queries [][]byte, each func(int, streams.Direct)) error {
		return t.client.GetMany(ctx, streams.Acks, queries, each)
	})
}

func (t *Table) fromLeader(ctx context.Context, users []string) (map[string]streams.Direct, error) {
	return t.readEach(users, func(queries [][]byte, each func(int, streams.Direct)) error {
		return t.client.GetManyFromLeader(ctx, streams.Acks, queries, func(i int, data []byte, seq uint64) {
			each(i, streams.Direct{Data: data, Seq: seq})
		})
	})
}

func (*Table) readEach(users []string, get func(queries [][]byte, each func(int, streams.Direct)) error) (map[string]streams.Direct, error) {
	queries := make([][]byte, len(users))
	for i, user := range users {
		queries[i] = streams.NewestOf(Subject(user))
	}
	records := make(map[string]streams.Direct, len(users))
	err := get(queries, func(i int, d streams.Direct) { records[users[i]] = d })
	return records, err
}
