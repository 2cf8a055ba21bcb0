package inbox

import (
	"os"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/forward"
)

// An answer for groups must not pass a message that it may lack.
func TestGroupAnswerEndsWhereItIsComplete(t *testing.T) {
	f := func(want int, parts ...part) {
		t.Helper()
		q := &question{Ask: store.Ask{All: []string{"a", "b"}}, parts: parts, upto: 10, got: &store.Batch{}}
		if q.gather(); len(q.got.Messages) != want {
			t.Errorf("answer %+v, want %d messages", q.got, want)
		}
	}
	f(1, part{messages: []store.Message{{Seq: 5}, {Seq: 12}}, last: 12})                           // the node lags
	f(1, part{messages: []store.Message{{Seq: 3}, {Seq: 7}}, last: 7}, part{lags: true, whole: 4}) // a replica lags
}

func TestFollowOvertakenByAMessageIsLate(t *testing.T) {
	x := open(t, newStore(t))
	x.wait("the follows", x.follows.loaded.Load)
	late := make(chan bool, 2)
	y, err := New(Config{Conn: x.Conn, Replicas: 1, Knobs: x.Knobs, Log: x.Log, Events: store.Events{Followed: func(c store.FollowChange) { late <- c.Late }}})
	if err == nil {
		err = y.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer y.Close()
	x.wait("the follows", y.follows.loaded.Load)
	y.heard.note(forward.KeyOf(true, []byte("busy")), 1, time.Now().Add(time.Hour).UnixNano())
	for _, group := range []string{"silent", "busy"} {
		if _, err := x.Follow(t.Context(), "u", group, true); err != nil {
			t.Fatal(err)
		}
		if got := <-late; got != (group == "busy") {
			t.Errorf("following %s: late is %v", group, got)
		}
	}
}

func TestNewStoreNumbersAboveABusyOne(t *testing.T) {
	before := uint64(time.Now().UnixMicro())
	if seq := open(t, newStore(t)).write("u", "", "1").Seq; seq < before || seq >= 1<<53 {
		t.Errorf("the first message is %d, want at least %d and below 2^53", seq, before)
	}
}

func TestRestoredStoreRewindsNodeAndClients(t *testing.T) {
	s := newStore(t)
	x := open(t, s)
	x.write("u", "", "1")
	s.end()
	backup := t.TempDir()
	if err := os.CopyFS(backup, os.DirFS(s.dir)); err != nil {
		t.Fatal(err)
	}
	s.start()
	x.wait("the store", func() bool { return x.write("u", "a", "2").Err == nil })
	x.wait("the store", func() bool { return x.write("u", "b", "3").Err == nil })
	x.hears("u 1", "u 2", "u 3")
	x.mu.Lock()
	passed := x.newest
	x.newest = 0
	x.mu.Unlock()
	s.end()
	s.dir = backup
	s.start()
	x.wait("the store", func() bool { return x.write("u", "c", "4").Err == nil })
	x.hears("u 1", "u 2", "u 3", "u 4")
	x.wait("a rewind", func() bool { return x.read("u", int64(passed)).Rewound })
}
