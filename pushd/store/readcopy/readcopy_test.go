//go:build integration

package readcopy_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/maintenance"
	"github.com/pushfleet/pushfleet/pushd/store/readcopy"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

const (
	segmentBytes = 8 << 10
	users        = 40
	diskBytes    = 1 << 40
)

// world has a store node with a copy, a gateway that asks it, and a node that reads only the log.
type world struct {
	t                    *testing.T
	random               *rand.Rand
	server               *inboxtest.Server
	knobs                []string
	dir                  string
	erased               uint64 // the entry that the replica has applied
	free                 atomic.Int64
	node, gateway, plain *inboxtest.Node
	sent                 int
}

func newWorld(t *testing.T, seed uint64, knobs ...string) *world {
	w := &world{t: t, random: rand.New(rand.NewPCG(seed, 0)), server: inboxtest.NewServer(t), dir: filepath.Join(t.TempDir(), "copy"),
		knobs: append([]string{"inbox.messages_max", "70", "inbox.user_bytes_max", "64KiB"}, knobs...)}
	w.free.Store(diskBytes)
	w.open()
	w.openReaders()
	return w
}

func (w *world) open() {
	w.node = inboxtest.OpenWith(w.t, w.server, func(c *inboxtest.Config) {
		c.Copy = readcopy.Config{Dir: w.dir, Erased: w.erased, SegmentBytes: segmentBytes,
			Disk: func(string) (int64, int64) { return w.free.Load(), diskBytes }}
	}, w.knobs...)
}

func (w *world) openReaders() {
	w.plain = inboxtest.OpenWith(w.t, w.server, func(c *inboxtest.Config) { c.Node = "plain" }, w.knobs...)
	w.gateway = inboxtest.OpenWith(w.t, w.server, func(c *inboxtest.Config) {
		c.Node, c.Copy.SegmentBytes = "gateway", segmentBytes
		c.Peers = func() (_, _ []string) { return []string{"node"}, nil }
	}, w.knobs...)
}

func name(i int) string { return fmt.Sprint("user ", i) }

// write stores at least n messages. On a busy machine, the end of a burst times out, and other messages replace it.
func (w *world) write(n int) {
	var last uint64
	w.plain.Await("confirmed writes", func() bool {
		for _, ticket := range w.burst(n) {
			if result := w.plain.Result(ticket); result.Err == nil {
				last = max(last, result.Seq)
				n--
			}
		}
		return n == 0
	})
	for _, x := range []*inboxtest.Node{w.node, w.gateway, w.plain} {
		x.Await("the last message", func() bool { return x.Last() >= last })
	}
}

// burst gives user 0 more than the limit on messages, and user 1 more than that on bytes.
func (w *world) burst(n int) (tickets []uint32) {
	for range n {
		w.sent++
		i := w.random.IntN(1 + w.random.IntN(users))
		m := store.Write{To: []byte(name(i)), Group: i%5 == 4, Stamp: uint64(w.random.IntN(3)), Data: fmt.Appendf(nil, "<%s:%d>", name(i), w.sent)}
		if i == 1 {
			m.Data = append(m.Data, make([]byte, 1500)...)
		}
		if i == 2 {
			m.Until = int64(1 + w.sent)
		}
		tickets = append(tickets, w.plain.Begin(m))
	}
	return tickets
}

// awaitPolls waits until all nodes know the same state of the log.
func (w *world) awaitPolls() {
	for _, x := range []*inboxtest.Node{w.node, w.gateway, w.plain} {
		x.Await("a poll", func() bool { return x.Log.Info().State.LastSeq >= w.plain.Last() })
	}
}

func (w *world) copiedUpto(x *inboxtest.Node) uint64 {
	return x.Copy.Read(w.t.Context(), readcopy.Query{Subject: "push.u.nobody"})[0].Upto
}

func (w *world) awaitCopy() {
	w.t.Helper()
	w.awaitPolls()
	w.node.Await("the copy", func() bool { return w.copiedUpto(w.node) == w.plain.Last() && w.copiedUpto(w.gateway) > 0 })
}

// compare reads each user's and group's messages from several positions, page by page, through all three nodes.
func (w *world) compare(what string) {
	w.t.Helper()
	state := w.plain.Log.Info().State
	for i := range users {
		for _, after := range []uint64{0, state.FirstSeq + w.random.Uint64N(state.LastSeq+1-state.FirstSeq)} {
			for first, more := true, true; more; first = false {
				ask := store.Ask{To: name(i), Group: i%5 == 4, After: after, First: first, Look: w.random.IntN(4) == 0}
				want := w.look(w.plain, ask)
				if want.Err != nil {
					w.t.Fatal(want.Err)
				}
				for _, x := range []*inboxtest.Node{w.node, w.gateway} {
					if got := w.look(x, ask); !reflect.DeepEqual(got, want) {
						w.t.Fatalf("%s: %s after %d on %s:\n got %.600s\nwant %.600s", what, ask.To, after, x.Node(), describe(got), describe(want))
					}
				}
				if more = want.More; more {
					after = want.Messages[len(want.Messages)-1].Seq
				}
			}
		}
	}
}

func describe(b *store.Batch) string {
	rest := *b
	rest.Messages = nil
	text := fmt.Sprintf("%+v %d", rest, len(b.Messages))
	for _, m := range b.Messages {
		text += fmt.Sprintf(" %d:%d:%d:%.16q", m.Seq, m.Time, m.Stamp, m.Data)
	}
	return text
}

func (w *world) look(x *inboxtest.Node, ask store.Ask) *store.Batch {
	got := make(chan *store.Batch, 1)
	ask.Got = func(b *store.Batch) { got <- b }
	x.Await("capacity for a read", func() bool { return x.Read(ask) })
	return <-got
}

func (w *world) segments() []string {
	paths, _ := filepath.Glob(filepath.Join(w.dir, "*.segment"))
	return paths
}

// files returns the content of all files of the copy.
func (w *world) files() (all []byte) {
	_ = filepath.WalkDir(w.dir, func(path string, _ fs.DirEntry, _ error) error {
		content, _ := os.ReadFile(path)
		all = append(all, content...)
		return nil
	})
	return all
}

// erasedUser is a record in which all present messages of a user are deleted.
type erasedUser struct {
	deletion.Record
	name string
}

func (e erasedUser) Hides(m *store.Message) bool { return string(m.To) == e.name }
func (e erasedUser) Cleared(bool, []byte) int64  { return math.MaxInt64 }
func (e erasedUser) Targets(int64) deletion.Targets {
	return deletion.Targets{Keys: []deletion.Key{deletion.NameKey(false, store.Hash([]byte(e.name)))}}
}

// erase sweeps the log, and returns the function with which a replica applies that to its copy.
func (w *world) erase(user string) (apply func()) {
	op := maintenance.New(w.plain.Client, w.plain.Acks, maintenance.Config{Deletions: erasedUser{deletion.OrNone(nil), user}})
	if err := op.Sweep(w.t.Context(), maintenance.Recipients{}, func(context.Context, deletion.Notes) error { return nil }); err != nil {
		w.t.Fatal(err)
	}
	return w.readErasures()
}

func (w *world) readErasures() (apply func()) {
	wipe, err := w.plain.Maintenance.Erasures(w.t.Context(), w.erased, maintenance.Recipients{})
	if err != nil {
		w.t.Fatal(err)
	}
	w.erased = wipe.Entry
	return func() {
		covers := func(seq uint64, subject, data []byte) bool { return wipe.Covers(streams.Messages, seq, subject, data) }
		if err := w.node.Copy.Erase(w.t.Context(), wipe.Entry, wipe.After[streams.Messages], covers); err != nil {
			w.t.Fatal(err)
		}
	}
}

func (w *world) expectErased(user string) {
	w.t.Helper()
	if bytes.Contains(w.files(), []byte("<"+user+":")) {
		w.t.Fatalf("the copy still has messages of %s", user)
	}
}

func (w *world) restart(meanwhile func()) {
	w.node.Close()
	meanwhile()
	w.open()
}

// whileStopped restarts the server and the readers. The node with the copy stays closed.
func (w *world) whileStopped(change func() error) {
	for _, x := range []*inboxtest.Node{w.node, w.gateway, w.plain} {
		x.Close()
	}
	w.server.Stop()
	if err := change(); err != nil {
		w.t.Fatal(err)
	}
	w.server.Start()
	w.openReaders()
}

func (w *world) damage() {
	paths := w.segments()
	path := paths[w.random.IntN(len(paths))]
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil { // it has just been replaced
		return
	}
	defer f.Close()
	info, _ := f.Stat()
	_, _ = f.WriteAt([]byte("damage"), w.random.Int64N(info.Size()))
}

func TestCopyAgreesWithTheLog(t *testing.T) {
	events := map[string]func(w *world){
		"a restart":            func(w *world) { w.restart(func() {}) },
		"a missing segment":    func(w *world) { w.restart(func() { os.Remove(w.segments()[1]) }) },
		"a deleted copy":       func(w *world) { w.restart(func() { os.RemoveAll(w.dir) }) },
		"an unfinished file":   func(w *world) { w.restart(func() { os.Rename(w.segments()[2], w.segments()[2]+".new") }) },
		"damage while running": func(w *world) { w.damage(); w.compare("damaged") },
		"damage while stopped": func(w *world) { w.restart(w.damage); w.awaitPolls(); w.compare("damaged") },
		"retention": func(w *world) {
			state := w.plain.Log.Info().State
			if err := w.plain.Client.Purge(w.t.Context(), streams.Messages, "", (state.FirstSeq+state.LastSeq)/2); err != nil {
				w.t.Fatal(err)
			}
		},
		"an erasure": func(w *world) {
			before := w.segments()
			w.erase(name(3))()
			w.expectErased(name(3))
			if len(w.segments()) < len(before) {
				w.t.Errorf("%d of %d segments are left", len(w.segments()), len(before))
			}
		},
		"an erasure by an earlier release": func(w *world) {
			w.restart(func() { w.erase(name(5)) })
			w.awaitCopy()
			w.expectErased(name(5))
		},
		"a higher limit": func(w *world) {
			w.gateway.Close()
			w.plain.Close()
			w.knobs = append(w.knobs, "inbox.messages_max", "300")
			w.restart(w.openReaders)
		},
		"a copy that lags": func(w *world) {
			first := w.plain.Log.Info().State.FirstSeq
			w.node.Copy.Add(first, "push.u.x", &store.Message{Seq: first + 1}, time.Now()) // the tail loses its batch
			w.compare("lagging")
		},
		"a full disk": func(w *world) {
			w.free.Store(1 << 30)
			w.node.Await("room for the log", func() bool {
				return strings.Contains(w.node.Copy.Problem(), "too small") && len(w.segments()) == 0
			})
			w.compare("without room")
			w.free.Store(diskBytes)
			w.node.Await("no problem", func() bool { return w.node.Copy.Problem() == "" })
		},
	}
	for what, event := range events {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, uint64(len(what)))
			w.write(1500)
			w.awaitCopy()
			event(w)
			w.write(400)
			w.awaitCopy()
			w.compare(what)
		})
	}
}

func TestRestartKeepsTheSegments(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, "inbox.messages_max", "1000")
	w.write(1000)
	w.awaitCopy()
	before, _ := os.Stat(w.segments()[0])
	w.restart(func() {})
	w.awaitCopy()
	if after, _ := os.Stat(w.segments()[0]); !os.SameFile(before, after) || !before.ModTime().Equal(after.ModTime()) {
		t.Error("the copy was built again")
	}
}

func TestDisplacedMessagesLeaveTheFiles(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, "inbox.messages_max", "10")
	w.plain.Store("first", "", "keeps the start of the log")
	w.write(1000)
	w.awaitCopy()
	for range 60 {
		w.write(100)
	}
	w.awaitCopy()
	w.node.Await("a pass of the cleaner", func() bool { return w.node.Cleaner.Clean(t.Context()) == nil })
	w.node.Await("a small log", func() bool { return w.node.Log.Info().State.Msgs <= 11*users+1 })
	w.node.Await("a small copy", func() bool { return len(w.files()) <= 2*int(w.node.Log.Info().State.Bytes)+3*segmentBytes })
	w.compare("compacted")
}

// A store that is put back from an older copy of its directory uses the same positions for other messages.
func TestCopyOfAnotherHistoryIsNotUsed(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.write(300)
	older := t.TempDir()
	w.whileStopped(func() error { return os.CopyFS(older, os.DirFS(w.server.Dir)) })
	w.open()
	w.write(600)
	w.awaitCopy()
	w.whileStopped(func() error { w.server.Dir = older; return nil })
	w.node = w.plain
	w.write(900)
	w.open()
	w.awaitCopy()
	w.compare("another history")
}

// The server does not record what it deletes for the size of the store, so a crash can bring the front of the log back.
func TestCopyGetsAFrontThatReturns(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, "inbox.messages_max", "1000")
	w.write(600)
	w.awaitCopy()
	state := w.plain.Log.Info().State
	withFront := t.TempDir()
	w.whileStopped(func() error { return errors.Join(os.CopyFS(withFront, os.DirFS(w.server.Dir)), os.RemoveAll(w.dir)) })

	deleteFront := sync.OnceFunc(func() {
		if err := w.plain.Client.Purge(t.Context(), streams.Messages, "", state.FirstSeq+200); err != nil {
			t.Error(err)
		}
	})
	w.node = inboxtest.OpenWith(t, w.server, func(c *inboxtest.Config) {
		c.Copy = readcopy.Config{Dir: w.dir, SegmentBytes: segmentBytes, Disk: func(string) (int64, int64) {
			deleteFront() // the copy has chosen where to begin, and has not read the log yet
			return diskBytes, diskBytes
		}}
	}, w.knobs...)
	w.awaitCopy()

	w.whileStopped(func() error { w.server.Dir = withFront; return nil })
	w.open()
	w.awaitCopy()
	w.compare("the front has returned")
}

// The node has not got the first message of a user, and not yet the newer ones that have displaced it.
func TestCopyIsIncompleteAfterAHole(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.write(500)
	w.awaitCopy()
	complete := func() bool { return w.node.Copy.Read(t.Context(), readcopy.Query{Subject: "push.u.a"})[0].Complete }
	w.node.Await("a complete copy", func() bool { w.write(1); return complete() })
	last := w.node.Last()
	w.node.Copy.Add(last, "push.u.b", &store.Message{Seq: last + 2, To: []byte("b"), AfterHole: true}, time.Now())
	if complete() {
		t.Error("readers would not count the newer messages")
	}
}

// A purge would stop all writes while the server searches its blocks for the user.
func TestSweepDeletesByPosition(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.write(300)
	w.awaitCopy()
	purges, err := w.plain.Client.Conn.SubscribeSync("$JS.API.STREAM.PURGE." + streams.Messages)
	if err != nil {
		t.Fatal(err)
	}
	w.erase(name(3))()
	if n, _, _ := purges.Pending(); n > 0 {
		t.Errorf("%d purges", n)
	}
	w.plain.Expect(w.plain.Fetch(name(3), 0))
	w.expectErased(name(3))
}
