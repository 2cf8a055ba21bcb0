package inbox

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/keyed"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/forward"
)

// follows knows which groups users follow. The store has a record per user with all of them.
// A store node keeps all records in memory, and a gateway those of its own users. A user costs
// about 40 bytes, and each of their groups 4.
type follows struct {
	b      *Inbox
	secret keyed.Key    // the names of users are not kept: two have the same hash once in 2^64
	cache  *followCache // nil except on a gateway
	tail   tail

	mu    sync.RWMutex
	users map[uint64]uint32 // to where its list begins
	lists []uint32          // how many groups, and these
	freed int               // of lists
	names []string
	ids   map[string]uint32 // in names

	applied uint64        // newest record that was passed to Followed
	changed chan struct{} // closed when that is set

	late    bool          // it reads what is older than its question
	created time.Time     // the stream
	last    atomic.Uint64 // newest record that was read
	loaded  atomic.Bool   // all records that existed at the start were read
	stale   atomic.Bool   // the store was rewound: read all records again
}

func (f *follows) init(b *Inbox) {
	*f = follows{b: b, secret: keyed.New(), changed: make(chan struct{})}
	f.tail = tail{b: b, stream: streamFollows, last: &f.last, each: f.came}
	f.clear()
}

// id stands for a user in the table.
func (f *follows) id(user []byte) uint64 {
	if f.cache != nil {
		return uint64(f.cache.names.ID(false, user))
	}
	return f.secret.Sum(user)
}

func (f *follows) clear() {
	f.users, f.lists, f.freed, f.names, f.ids = map[uint64]uint32{}, nil, 0, nil, map[string]uint32{}
	f.applied = 0
}

// record is what is stored for a user.
type record struct {
	Groups []string `json:"groups"`
}

// Follows are the groups that a user follows. A gateway knows them only for its own users.
func (b *Inbox) Follows(user string) []string {
	return b.follows.of(b.follows.id([]byte(user)))
}

// FollowsKnown reports whether Follows is complete for a user who is connected to this node.
func (b *Inbox) FollowsKnown(user string) bool {
	return b.follows.loaded.Load() && !b.follows.cache.awaits(user)
}

func (f *follows) of(user uint64) (groups []string) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	at, ok := f.users[user]
	if !ok {
		return nil
	}
	for _, id := range f.lists[at+1:][:f.lists[at]] {
		groups = append(groups, f.names[id])
	}
	return groups
}

// set replaces the list of a user and returns the one before.
func (f *follows) set(user uint64, groups []string) (before []string) {
	before = f.of(user)
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(before) > 0 {
		f.freed += 1 + len(before)
		delete(f.users, user)
	}
	if len(groups) > 0 {
		f.add(user, groups)
	}
	if f.freed > 1<<16 && f.freed > len(f.lists)/2 {
		f.tidy()
	}
	return before
}

func (f *follows) add(user uint64, groups []string) {
	f.users[user] = uint32(len(f.lists))
	f.lists = append(f.lists, uint32(len(groups)))
	for _, g := range groups {
		id, ok := f.ids[g]
		if !ok {
			id = uint32(len(f.names))
			f.names, f.ids[g] = append(f.names, g), id
		}
		f.lists = append(f.lists, id)
	}
}

// tidy leaves out lists and names that nobody has any more.
func (f *follows) tidy() {
	old, lists, names := f.users, f.lists, f.names
	f.users, f.lists, f.freed, f.names, f.ids = make(map[uint64]uint32, len(old)), make([]uint32, 0, len(lists)-f.freed), 0, nil, map[string]uint32{}
	var groups []string
	for user, at := range old {
		groups = groups[:0]
		for _, id := range lists[at+1:][:lists[at]] {
			groups = append(groups, names[id])
		}
		f.add(user, groups)
	}
}

// run reads the records, again from the first when the store is another one.
func (f *follows) run(ctx context.Context) {
	for ctx.Err() == nil {
		if !f.b.ready.Load() {
			sleep(ctx, 4*readyPoll)
			continue
		}
		f.read(ctx)
		sleep(ctx, again)
	}
}

func (f *follows) read(ctx context.Context) {
	s, err := f.b.js.Stream(ctx, streamFollows)
	if err != nil {
		return
	}
	state := s.CachedInfo().State
	f.tail.giving.Lock()
	switch {
	case f.stale.Swap(false) || f.another(s.CachedInfo(), f.last.Load()):
		f.restart()
	case f.created.IsZero() && f.cache != nil && !f.cache.scan:
		f.last.Store(state.LastSeq)
		f.inOrder(func() { f.advance(state.LastSeq) })
	}
	had := f.last.Load()
	f.created, f.late = s.CachedInfo().Created, state.LastSeq > had
	if !f.late || state.Msgs == 0 {
		f.inOrder(f.setLoaded)
	}
	f.tail.giving.Unlock()
	f.tail.run(ctx, func(info *jetstream.StreamInfo) bool {
		defer func() { had = f.last.Load() }()
		return !f.stale.Load() && !f.another(info, had)
	})
}

// restart forgets all records, to read them again.
func (f *follows) restart() {
	f.b.feed.end(errRewound)
	f.loaded.Store(false)
	f.last.Store(0)
	f.b.forwarding.reset()
	f.inOrder(func() {
		f.loaded.Store(false)
		f.cache.forgetVersions()
		f.mu.Lock()
		defer f.mu.Unlock()
		f.clear()
	})
}

// inOrder runs a step after those before it: at once, or on a gateway in the queue of its cache.
func (f *follows) inOrder(step func()) {
	if f.cache == nil {
		step()
		return
	}
	f.cache.push(step)
}

func (f *follows) setLoaded() {
	if !f.loaded.Swap(true) && f.cache != nil {
		f.cache.wake()
	}
}

// another tells that a stream lacks a record that was read before it was asked, and not because
// a leader is behind one of its copies.
func (f *follows) another(info *jetstream.StreamInfo, had uint64) bool {
	return info.State.LastSeq < had && (f.b.Replicas == 1 || !info.Created.Equal(f.created))
}

// came takes a record from the tail.
func (f *follows) came(msg jetstream.Msg, meta *jetstream.MsgMetadata) {
	if meta.NumPending == 0 {
		defer f.inOrder(f.setLoaded)
	}
	name, ok := readName(nil, strings.TrimPrefix(msg.Subject(), subjectFollows))
	var now record
	if !ok || json.Unmarshal(msg.Data(), &now) != nil {
		return
	}
	r, seq := forward.Record{User: string(name), Groups: now.Groups, StoredAt: meta.Timestamp.UnixNano(), Late: f.late}, meta.Sequence.Stream
	if f.cache != nil {
		f.cache.take(r, seq)
	} else {
		f.report(&r, f.set(f.id(name), r.Groups), false)
		f.b.forwarding.record(seq, &r)
	}
	f.late = f.late && meta.NumPending > 0
	f.last.Store(seq)
	f.inOrder(func() { f.advance(seq) })
}

// report passes the difference between a record and the groups before it to Followed.
func (f *follows) report(r *forward.Record, before []string, afterLogin bool) {
	c := store.FollowChange{User: r.User, AfterLogin: afterLogin}
	c.In = slices.DeleteFunc(slices.Clone(r.Groups), func(g string) bool { return slices.Contains(before, g) })
	c.Out = slices.DeleteFunc(before, func(g string) bool { return slices.Contains(r.Groups, g) })
	if f.b.Followed == nil || len(c.In)+len(c.Out) == 0 {
		return
	}
	// Messages are read from another stream, and may have overtaken the record.
	c.Late = r.Late || r.StoredAt != 0 && slices.ContainsFunc(c.In, func(g string) bool { return f.b.heard.after(g, time.Unix(0, r.StoredAt)) })
	f.b.Followed(c)
}

// advance notes that the records up to seq are applied.
func (f *follows) advance(seq uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.applied = seq
	close(f.changed)
	f.changed = make(chan struct{})
}

// reached waits until this node has applied a record of a user, or has no use for it.
func (f *follows) reached(ctx context.Context, user string, seq uint64) error {
	for {
		f.mu.RLock()
		applied, changed := f.applied, f.changed
		f.mu.RUnlock()
		if f.cache != nil && !f.cache.names.Has(f.cache.names.ID(false, []byte(user))) || applied >= seq && !f.cache.awaits(user) {
			return nil
		}
		select {
		case <-ctx.Done():
			return errors.Join(store.ErrUnavailable, ctx.Err())
		case <-changed:
		}
	}
}

// Following returns the groups that any user follows. On a gateway it asks the store.
func (b *Inbox) Following(ctx context.Context, user string) ([]string, error) {
	if b.Receivers == nil {
		return b.Follows(user), nil
	}
	groups, _, err := b.followed(ctx, user)
	return groups, err
}

// Follow has a user follow a group from now on, or no more, and returns all that it
// follows then. The error is ErrFollows or ErrUnavailable.
func (b *Inbox) Follow(ctx context.Context, user, group string, in bool) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, b.Knobs.Timeout.Get())
	defer cancel()
	for !b.ready.Load() && ctx.Err() == nil {
		sleep(ctx, readyPoll)
	}
	for ctx.Err() == nil {
		groups, seq, err := b.followed(ctx, user)
		if err != nil {
			return nil, errors.Join(store.ErrUnavailable, err)
		}
		at := slices.Index(groups, group)
		switch {
		case in == (at >= 0):
			return groups, b.follows.reached(ctx, user, seq)
		case !in:
			groups = slices.Delete(groups, at, at+1)
		case len(groups) >= store.FollowsMax:
			return nil, store.ErrFollows
		default:
			groups = append(groups, group)
			if err := b.begin(ctx, user); err != nil {
				return nil, err
			}
		}
		data, _ := json.Marshal(record{groups})
		ack, err := b.js.Publish(ctx, followsSubject(user), data, jetstream.WithExpectLastSequencePerSubject(seq))
		if err == nil {
			return groups, b.follows.reached(ctx, user, ack.Sequence)
		}
		if !overtaken(err) {
			return nil, errors.Join(store.ErrUnavailable, err)
		}
	}
	return nil, store.ErrUnavailable
}

func followsSubject(user string) string {
	return subjectFollows + string(appendName(nil, []byte(user)))
}

// followed reads the record of a user; without one seq is 0.
func (b *Inbox) followed(ctx context.Context, user string) (groups []string, seq uint64, err error) {
	data, seq, err := b.fromStream(ctx, streamFollows, newestOf(followsSubject(user)))
	now := record{Groups: []string{}}
	if seq != 0 {
		err = json.Unmarshal(data, &now)
	}
	return now.Groups, seq, err
}

// begin has a user who follows its first group get what comes from now on.
func (b *Inbox) begin(ctx context.Context, user string) error {
	to := store.GroupsOf(user)
	at, err := b.floors.of(to)
	if err != nil || at.Seq != 0 {
		return err
	}
	s, err := b.leaderStream(ctx) // this node may not have read the newest messages yet
	if err != nil {
		return errors.Join(store.ErrUnavailable, err)
	}
	end := floor{Seq: s.CachedInfo().State.LastSeq}
	data, _ := json.Marshal(end)
	if _, err := b.js.Publish(ctx, floorSubject(to), data); err != nil { // before any node hears of the follow
		return errors.Join(store.ErrUnavailable, err)
	}
	return nil
}
