package history

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

type query = pushdapi.HistoryQuery

// rig is a log of the smallest size whose clock advances by a millisecond with each entry.
type rig struct {
	*Log
	t   testing.TB
	w   Writer
	now atomic.Int64
}

func newRig(t testing.TB) *rig {
	r := &rig{t: t}
	var err error
	if r.Log, err = New(Config{Clock: r.now.Load}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	r.Resize(1)
	r.w.Log = r.Log
	return r
}

func (r *rig) add(e Entry, user, id string) {
	e.At, e.User, e.ID = r.now.Add(int64(time.Millisecond)), []byte(user), []byte(id)
	r.w.Add(&e)
}

func (r *rig) find(q query) pushdapi.NodeHistory {
	r.t.Helper()
	if r.w.Flush(); q.N == 0 {
		q.N = pushdapi.EventsMax
	}
	got, err := r.Find(r.t.Context(), q)
	if err != nil {
		r.t.Fatal(err)
	}
	return got
}

func (r *rig) want(q query, want string) {
	r.t.Helper()
	var got []string
	for _, e := range r.find(q).Events {
		got = append(got, strings.Join(strings.Fields(fmt.Sprintln(e.Event, e.ID, e.User, e.Token, e.Reason, strings.TrimPrefix(fmt.Sprint(e.Count+e.Seq), "0"))), " "))
	}
	if text := strings.Join(got, ", "); text != want {
		r.t.Errorf("%+v:\n got %s\nwant %s", q, text, want)
	}
}

var overflow = Entry{Kind: Dropped, Reason: uint8(push.DropOverflow)}

func TestQueries(t *testing.T) {
	r := newRig(t)
	r.add(Entry{Kind: Queued, Flags: Published, Token: "shop"}, "ann", "a")
	r.add(overflow, "bob", "a")
	r.add(Entry{Kind: Written}, "ann", "b")
	for _, seq := range []uint64{5, 9, 12} {
		r.add(Entry{Kind: Acked, Seq: seq}, "cy", "")
	}
	r.want(query{ID: "a"}, "published a ann shop, queued a ann, dropped a bob overflow")
	r.want(query{ID: "a", User: "bob"}, "dropped a bob overflow")
	r.want(query{User: "ann", Since: 4 * time.Millisecond}, "written b ann")
	r.want(query{User: "cy", Acked: 7}, "acked cy 9")
	r.want(query{User: "cy", Acked: 13}, "")
	r.want(query{ID: "a", N: 1}, "queued a ann, dropped a bob overflow")
	if !r.find(query{ID: "a", N: 1}).More || r.find(query{ID: "a", N: 2}).More {
		t.Error("More does not say whether events were left out")
	}
}

func TestSuccessesDoNotEvictDrops(t *testing.T) {
	r := newRig(t)
	r.add(overflow, "ann", "lost")
	const n = 50_000
	for i := range n {
		r.add(Entry{Kind: Written}, "bob", fmt.Sprint(i))
	}
	r.want(query{ID: "lost"}, "dropped lost ann overflow")
	r.want(query{ID: "0"}, "")
	got := r.find(query{ID: fmt.Sprint(n - 1)})
	// The entry after the stated reach is there, and the entry at it is not.
	first := n - int(got.Events[0].At.Sub(got.Since)/time.Millisecond)
	r.want(query{ID: fmt.Sprint(first)}, fmt.Sprint("written ", first, " bob"))
	r.want(query{ID: fmt.Sprint(first - 1)}, "")
	if reach := got.Events[0].At.Sub(got.DropsSince); reach != (n+1)*time.Millisecond {
		t.Errorf("drops reach back %v", reach)
	}
	for range n {
		r.add(overflow, "cy", "")
	}
	r.add(Entry{Kind: Written}, "bob", "last")
	r.want(query{ID: "last"}, "written last bob")
	r.want(query{ID: "lost"}, "")
	if used, err := r.mapping.Used(); err != nil || used > chunksMin*chunkBytes {
		t.Errorf("%d bytes in use, %v", used, err)
	}
}

func TestResize(t *testing.T) {
	r := newRig(t)
	r.add(overflow, "ann", "a")
	r.w.Flush()
	r.Resize(0)
	r.add(overflow, "ann", "b")
	if used, _ := r.mapping.Used(); !r.find(query{User: "ann"}).Off || used != 0 {
		t.Errorf("the log is on, or uses %d bytes", used)
	}
	r.Resize(1 << 20)
	r.add(overflow, "ann", "c")
	r.want(query{User: "ann"}, "dropped c ann overflow")
	if got := r.find(query{User: "ann"}); got.Events[0].At.Sub(got.DropsSince) != time.Millisecond {
		t.Errorf("the history claims the time while it was off: %+v", got)
	}
}

func TestDropsOfABroadcastAreSummed(t *testing.T) {
	r := newRig(t)
	named := 0
	for range 10_000 {
		for i, id := range []string{"a", "b"} {
			e := overflow
			if e.ID = []byte(id); !r.w.Sum(Message{uint64(i)}, &e) {
				named++
			}
		}
	}
	r.want(query{ID: "b"}, fmt.Sprint("dropped b overflow ", 10_000-namedMax))
	if named != 2*namedMax {
		t.Errorf("%d drops are to be named", named)
	}
}

func TestLossBetweenNodesIsAttributedToTheCall(t *testing.T) {
	r := newRig(t)
	r.add(Entry{Kind: Unreached, Ref: 2}, "", "")
	r.add(Entry{Kind: Forwarded, Flags: OfCall | Sole, Ref: 1}, "u", "single")
	r.add(Entry{Kind: Pending, Flags: OfCall | Sole, Ref: 1}, "u", "single")
	r.add(Entry{Kind: Forwarded, Flags: OfCall, Ref: 2}, "u", "line")
	r.add(Entry{Kind: Forwarded, Flags: OfCall | Sole, Ref: 3}, "u", "other")
	r.want(query{ID: "line"}, "forwarded line u")
	r.add(Entry{Kind: Unreached, Ref: 1}, "", "")
	r.add(Entry{Kind: Unreached, Ref: 2}, "", "")
	r.want(query{ID: "single"}, "forwarded single u, pending single u, dropped single u unreachable")
	r.want(query{ID: "line"}, "forwarded line u, maybe_dropped line u unreachable")
	r.want(query{ID: "other"}, "forwarded other u")
}

func TestHandOver(t *testing.T) {
	const n = 10_000
	old := newRig(t)
	old.Resize(1 << 20)
	old.add(overflow, "ann", "lost")
	for i := range n {
		old.add(Entry{Kind: Written}, "bob", fmt.Sprint(i))
	}
	old.w.Flush()
	f := func(size int64, whole bool) {
		t.Helper()
		r := newRig(t)
		r.Resize(0)
		r.now.Store(old.now.Load())
		r.Resize(size)
		r.add(Entry{Kind: Written}, "ann", "new")
		r.w.Flush()
		if err := old.HandOver(func(e handover.Enc) error { r.TakeOver(e); return nil }); err != nil {
			t.Fatal(err)
		}
		r.want(query{User: "ann"}, "dropped lost ann overflow, written new ann")
		got := r.find(query{ID: "new"})
		first := n - int(got.Events[0].At.Sub(got.Since)/time.Millisecond) + 1
		if (first < 0) != whole || got.Events[0].At.Sub(got.DropsSince) != (n+2)*time.Millisecond {
			t.Errorf("%d bytes: reaches back to message %d: %+v", size, first, got)
		}
		r.want(query{ID: fmt.Sprint(max(0, first))}, fmt.Sprint("written ", max(0, first), " bob"))
		r.want(query{ID: fmt.Sprint(first - 1)}, "")
	}
	f(1<<20, true)
	f(1, false)
}

func FuzzTakeOver(f *testing.F) {
	f.Add((&Entry{Kind: Dropped, Flags: OfCall, User: []byte("u"), ID: []byte("m"), Token: "t"}).appendTo(nil))
	f.Add([]byte("0123456789ab\x01def\x00\x00\x7f\x00\x00\x00u"))
	f.Fuzz(func(t *testing.T, entries []byte) {
		r := newRig(t)
		var e handover.Enc
		saved := chunkRecord{format: format, entries: entries}
		saved.Append(&e)
		r.TakeOver(e)
		r.TakeOver(entries)
		if got := r.find(query{User: "u"}); !wellFormed(entries) && len(got.Events) > 0 {
			t.Errorf("malformed entries gave %+v", got)
		}
	})
}

func TestWritersQueriesAndResizesRunTogether(t *testing.T) {
	r := newRig(t)
	var all sync.WaitGroup
	for range 2 {
		all.Go(func() {
			w := Writer{Log: r.Log}
			for i := range 30_000 {
				w.Add(&Entry{Kind: Written + Kind(i%2)*(Dropped-Written), User: []byte("u"), ID: []byte("whole")})
			}
		})
	}
	for i := range 10 {
		r.Resize(int64(i%3) << 19)
		for _, e := range r.find(query{User: "u"}).Events {
			if e.ID != "whole" {
				t.Fatalf("%+v", e)
			}
		}
	}
	all.Wait()
}

func TestRecordingDoesNotAllocate(t *testing.T) {
	r, tail := newRig(t), []byte(`"id":"order-9","user":"ann","data":1}`)
	record := func() {
		for i := range uint64(20_000) {
			if e := (Entry{Kind: Dropped}); e.ReadTail(tail) && !r.w.Sum(Message{i % 100}, &e) {
				r.w.Add(&e)
			}
		}
		r.w.Flush()
	}
	for range 20 {
		record()
	}
	if n := testing.AllocsPerRun(5, record); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func FuzzReadTail(f *testing.F) {
	f.Add("order-9", "ann")
	f.Add(`a\`, `"<ü>",`)
	f.Add(`"id":"`, "\x00\\\"")
	f.Fuzz(func(t *testing.T, id, user string) {
		new(Entry).ReadTail([]byte(id + user))
		if !utf8.ValidString(id) || !utf8.ValidString(user) || len(id) > push.IDMax || len(user) > push.UserIDMax {
			return
		}
		quotedID, _ := json.Marshal(id)
		quotedUser, _ := json.Marshal(user)
		var e Entry
		if !e.ReadTail(fmt.Appendf(nil, `"id":%s,"user":%s,"data":1}`, quotedID, quotedUser)) || string(unescape(e.ID)) != id || string(unescape(e.User)) != user {
			t.Errorf("%+v", e)
		}
		if e.SetUser([]byte(user), nil); string(unescape(e.User)) != user {
			t.Errorf("user %q", e.User)
		}
		if e.ReadTail([]byte(`"type":"join","group":"g","user":"u"}`)) {
			t.Error("a presence frame counts as a message")
		}
	})
}

func TestCountsOfAReusedIDStayApart(t *testing.T) {
	r := newRig(t)
	for range 2 {
		r.add(Entry{Kind: Queued, Group: []byte("news"), Count: 2}, "", "a")
		r.add(Entry{Kind: Queued, Group: []byte("news"), Count: 3}, "", "a")
		r.now.Add(int64(65 * time.Second))
	}
	r.want(query{ID: "a"}, "queued a 5, queued a 5")
}
