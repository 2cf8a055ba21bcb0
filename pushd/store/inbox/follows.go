package inbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/keyed"
)

// FollowsMax bounds the groups that a user follows.
const FollowsMax = 256

// ErrFollows is the answer to one group too many.
var ErrFollows = fmt.Errorf("a user follows at most %d groups: take some away first", FollowsMax)

// follows knows which groups users follow, wherever they are. The store has a record per
// user with all of them, and each node reads all records as they change, so that a login
// asks nobody. A user costs about 40 bytes, and each of its groups 4.
type follows struct {
	b      *Inbox
	secret keyed.Key // the names of users are not kept: two have the same hash once in 2^64

	mu    sync.RWMutex
	users map[uint64]uint32 // to where its list begins
	lists []uint32          // how many groups, and these
	freed int               // of lists
	names []string
	ids   map[string]uint32 // in names

	late    bool          // it reads what is older than its question
	created time.Time     // the stream
	last    atomic.Uint64 // newest record that was read
	changed chan struct{}
	loaded  atomic.Bool // all records that existed at the start were read
	stale   atomic.Bool // the store was rewound: read all records again
}

func (f *follows) init(b *Inbox) {
	*f = follows{b: b, secret: keyed.New(), changed: make(chan struct{})}
	f.clear()
}

func (f *follows) clear() {
	f.users, f.lists, f.freed, f.names, f.ids = map[uint64]uint32{}, nil, 0, nil, map[string]uint32{}
	f.last.Store(0)
}

// record is what is stored for a user.
type record struct {
	Groups []string `json:"groups"`
}

// Follows are the groups that a user follows.
func (b *Inbox) Follows(user string) []string {
	return b.follows.of(b.follows.secret.Sum([]byte(user)))
}

// FollowsLoaded reports whether Follows is complete. Until then it may leave groups out.
func (b *Inbox) FollowsLoaded() bool { return b.follows.loaded.Load() }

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
	t := &tail{b: f.b, stream: streamFollows, last: &f.last, each: f.came}
	for ctx.Err() == nil {
		if !f.b.ready.Load() {
			sleep(ctx, 4*readyPoll)
			continue
		}
		f.read(ctx, t)
		sleep(ctx, again)
	}
}

func (f *follows) read(ctx context.Context, t *tail) {
	s, err := f.b.js.Stream(ctx, streamFollows)
	if err != nil {
		return
	}
	t.giving.Lock()
	if f.stale.Swap(false) || f.another(s.CachedInfo(), f.last.Load()) {
		f.mu.Lock()
		f.clear()
		f.mu.Unlock()
	}
	had := f.last.Load()
	f.created, f.late = s.CachedInfo().Created, s.CachedInfo().State.LastSeq > had
	if !f.late || s.CachedInfo().State.Msgs == 0 {
		f.loaded.Store(true)
	}
	t.giving.Unlock()
	t.run(ctx, func(info *jetstream.StreamInfo) bool {
		defer func() { had = f.last.Load() }()
		return !f.stale.Load() && !f.another(info, had)
	})
}

// another tells that a stream lacks a record that was read before it was asked, and not because
// a leader is behind one of its copies.
func (f *follows) another(info *jetstream.StreamInfo, had uint64) bool {
	return info.State.LastSeq < had && (f.b.Replicas == 1 || !info.Created.Equal(f.created))
}

// came takes a record.
func (f *follows) came(msg jetstream.Msg, meta *jetstream.MsgMetadata) {
	if meta.NumPending == 0 {
		defer f.loaded.Store(true)
	}
	name, ok := readName(nil, strings.TrimPrefix(msg.Subject(), subjectFollows))
	var now record
	if !ok || json.Unmarshal(msg.Data(), &now) != nil {
		return
	}
	before := f.set(f.secret.Sum(name), now.Groups)
	in := slices.DeleteFunc(slices.Clone(now.Groups), func(g string) bool { return slices.Contains(before, g) })
	out := slices.DeleteFunc(before, func(g string) bool { return slices.Contains(now.Groups, g) })
	if f.b.Followed != nil && len(in)+len(out) > 0 {
		// Messages are read from another stream, and may have overtaken the record.
		overtaken := slices.ContainsFunc(in, func(g string) bool { return f.b.heard.after(g, meta.Timestamp) })
		f.b.Followed(string(name), in, out, f.late || overtaken)
	}
	f.late = f.late && meta.NumPending > 0
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last.Store(meta.Sequence.Stream)
	close(f.changed)
	f.changed = make(chan struct{})
}

// reached waits until this node knows a record.
func (f *follows) reached(ctx context.Context, seq uint64) error {
	for {
		f.mu.RLock()
		last, changed := f.last.Load(), f.changed
		f.mu.RUnlock()
		if last >= seq {
			return nil
		}
		select {
		case <-ctx.Done():
			return errors.Join(ErrStore, ctx.Err())
		case <-changed:
		}
	}
}

// Follow has a user follow a group from now on, or no more, and returns all that it
// follows then. The error is ErrFollows or ErrStore.
func (b *Inbox) Follow(ctx context.Context, user, group string, in bool) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, b.Knobs.Timeout.Get())
	defer cancel()
	for !b.ready.Load() && ctx.Err() == nil {
		sleep(ctx, readyPoll)
	}
	subject := subjectFollows + string(appendName(nil, []byte(user)))
	for ctx.Err() == nil {
		groups, seq, err := b.followed(ctx, subject)
		if err != nil {
			return nil, errors.Join(ErrStore, err)
		}
		at := slices.Index(groups, group)
		switch {
		case in == (at >= 0):
			return groups, b.follows.reached(ctx, seq)
		case !in:
			groups = slices.Delete(groups, at, at+1)
		case len(groups) >= FollowsMax:
			return nil, ErrFollows
		default:
			groups = append(groups, group)
			if err := b.begin(ctx, user); err != nil {
				return nil, err
			}
		}
		data, _ := json.Marshal(record{groups})
		ack, err := b.js.Publish(ctx, subject, data, jetstream.WithExpectLastSequencePerSubject(seq))
		if err == nil {
			return groups, b.follows.reached(ctx, ack.Sequence)
		}
		if !overtaken(err) {
			return nil, errors.Join(ErrStore, err)
		}
	}
	return nil, ErrStore
}

// followed reads the record of a user; without one seq is 0.
func (b *Inbox) followed(ctx context.Context, subject string) (groups []string, seq uint64, err error) {
	data, seq, err := b.newest(ctx, streamFollows, subject)
	now := record{Groups: []string{}}
	if seq != 0 {
		err = json.Unmarshal(data, &now)
	}
	return now.Groups, seq, err
}

// begin has a user who follows its first group get what comes from now on.
func (b *Inbox) begin(ctx context.Context, user string) error {
	to := GroupsOf(user)
	at, err := b.floors.of(to)
	if err != nil || at.Seq != 0 {
		return err
	}
	s, err := b.leaderStream(ctx) // this node may not have read the newest messages yet
	if err != nil {
		return errors.Join(ErrStore, err)
	}
	end := floor{Seq: s.CachedInfo().State.LastSeq}
	data, _ := json.Marshal(end)
	if _, err := b.js.Publish(ctx, floorSubject(to), data); err != nil { // before any node hears of the follow
		return errors.Join(ErrStore, err)
	}
	return nil
}

// GroupsOf is whom Ack and Ask know as the groups of a user. No user has such a name.
func GroupsOf(user string) string { return "\x00" + user }

// IsGroupsOf tells whether GroupsOf has made a name.
func IsGroupsOf(name string) bool { return strings.HasPrefix(name, "\x00") }
