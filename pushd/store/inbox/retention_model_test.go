//go:build integration

package inbox_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/maintenance"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/readcopy"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

const modelMessageBytes = 3000

// modelUser has all messages of a user. The limit on the count keeps between least and most of the newest. The two differ
// because the model does not know at which message a new limit has begun.
type modelUser struct {
	messages    []store.Message
	least, most int
}

// retentionModel compares a store with a list for each user.
type retentionModel struct {
	t        *testing.T
	random   *rand.Rand
	server   *inboxtest.Server
	registry *knob.Registry
	knobs    streams.Knobs
	copyDir  string
	nodes    []*inboxtest.Node // they read their own copy, that node's copy, and the log
	users    [16]modelUser
	start    uint64 // the position before all messages
	sent     int
}

func (m *retentionModel) open() {
	m.nodes = nil
	for _, name := range []string{"store", "gateway", "plain"} {
		m.nodes = append(m.nodes, inboxtest.OpenWith(m.t, m.server, func(c *inboxtest.Config) {
			c.Node = name
			c.Streams.Knobs = m.knobs
			switch name {
			case "store":
				c.Copy = readcopy.Config{Dir: m.copyDir, SegmentBytes: 64 << 10}
			case "gateway":
				c.Peers = func() (_, _ []string) { return []string{"store"}, nil }
			}
		}))
	}
}

func (m *retentionModel) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *retentionModel) limit() int { return int(m.knobs.Messages.Get()) }

// write stores n messages while the limit is either the current or an earlier one.
func (m *retentionModel) write(n, earlier int) {
	for range n {
		m.sent++
		i, data := m.random.IntN(1+m.random.IntN(len(m.users))), fmt.Sprintf("%0*d", modelMessageBytes, m.sent)
		result := m.nodes[2].Store(fmt.Sprint(i), "", data)
		m.must(result.Err)
		u := &m.users[i]
		u.messages = append(u.messages, store.Message{Seq: result.Seq, Data: []byte(data)})
		u.least = min(u.least+1, earlier, m.limit())
		u.most = min(u.most+1, max(earlier, m.limit()))
	}
}

// set changes knobs under traffic.
func (m *retentionModel) set(values map[string]string) {
	earlier := m.limit()
	_, err := m.registry.SetMany(values, "test", "")
	m.must(err)
	for _, x := range m.nodes {
		x.Await("the new limits", func() bool {
			m.write(1, earlier)
			r := x.Figures().Retention
			return r.Messages == m.knobs.Messages.Get() && r.Bytes == m.knobs.Bytes.Get() && r.AgeSeconds == m.knobs.Age.Get().Seconds()
		})
	}
	for i := range m.users {
		u := &m.users[i]
		u.least = min(u.least, m.limit())
		u.most = min(u.most, m.limit())
	}
}

func (m *retentionModel) clean() {
	m.nodes[0].Await("the current limit to apply to passes", func() bool {
		info := m.nodes[0].Log.Info()
		limit := provision.CountLimitOf(info)
		return slices.Equal(limit.CleaningRule(info.TimeStamp), limit.Rule())
	})
	m.nodes[0].Await("a pass", func() bool { return m.nodes[0].Cleaner.Clean(m.t.Context()) == nil })
}

// crash continues from the files as they are while the server runs, and interrupts the cleaner.
func (m *retentionModel) crash() {
	for _, x := range m.nodes {
		x.Close()
	}
	var image string
	m.nodes[0].Await("an image of the files", func() bool {
		before := m.state()
		image = m.t.TempDir()
		return os.CopyFS(image, os.DirFS(m.server.Dir)) == nil && m.state().Msgs == before.Msgs
	})
	m.server.Stop()
	m.server.Dir = image
	m.server.Start()
	m.open()
	if loss := m.nodes[0].Log.Lost(); loss.Before != 0 {
		m.t.Fatalf("the crash counts as damage: %+v", loss)
	}
}

func (m *retentionModel) state() jetstream.StreamState {
	info, err := m.nodes[0].Client.LeaderInfo(m.t.Context(), streams.Messages)
	m.must(err)
	return info.State
}

// restore restores a recent backup. That keeps the later messages, and changes all positions.
func (m *retentionModel) restore() {
	m.set(map[string]string{"inbox.bytes_max": "64MiB", "inbox.age_max": "2h"})
	x, ctx := m.nodes[0], m.t.Context()
	var backup bytes.Buffer
	m.must(x.Maintenance.Backup(ctx, &backup))
	m.write(50, m.limit())
	before := m.state()
	scratch, err := os.CreateTemp(m.t.TempDir(), "")
	m.must(err)
	defer scratch.Close()
	_, err = x.Maintenance.Restore(ctx, maintenance.Restoring{Backup: bytes.NewReader(backup.Bytes()), Scratch: scratch, Progress: func(string, uint64, uint64) {}})
	m.must(err)
	for _, x := range m.nodes {
		x.Await("the restore", func() bool { return x.Log.Restored().Upto > before.LastSeq && x.Ready() })
	}
	if !x.Fetch("0", int64(before.LastSeq)).Restored {
		m.t.Fatal("a position from before the restore gets no gap")
	}
	m.start = x.Log.Restored().After + 1
	moved := map[string]uint64{}
	m.must(x.Client.Scan(ctx, streams.Range{Stream: streams.Messages, Upto: streams.Unlimited}, func(r *streams.Record) error {
		moved[string(r.Data)] = r.Seq
		return nil
	}))
	for i := range m.users {
		u := &m.users[i]
		u.most++ // a restore keeps the evidence of a loss, but not the earlier limits
		for j := range u.messages {
			old := u.messages[j].Seq
			u.messages[j].Seq = moved[string(u.messages[j].Data)]
			if u.messages[j].Seq == 0 && old >= before.FirstSeq && j >= len(u.messages)-u.least {
				m.t.Fatalf("the restore has lost a message of user %d", i)
			}
		}
	}
}

// check reads a user's messages after a position. They must be the newest, within the limits, and complete or with a gap.
func (m *retentionModel) check(x *inboxtest.Node, user int, after uint64) {
	var got []store.Message
	gap := false
	for at, more := after, true; more; {
		b, err := x.Backlog.Look(m.t.Context(), store.Ask{To: fmt.Sprint(user), After: at, First: at == after})
		m.must(err)
		got = append(got, b.Messages...)
		gap = gap || b.Missed
		more = b.More
		if more {
			at = got[len(got)-1].Seq
		}
	}
	u, first := &m.users[user], m.state().FirstSeq
	var waiting, unexpired int
	for _, one := range u.messages {
		if one.Seq > after {
			waiting++
		}
		if one.Seq > after && one.Seq >= first {
			unexpired++
		}
	}
	limit := min(m.limit(), int(m.knobs.Each.Get()/modelMessageBytes))
	least, most := min(unexpired, u.least, limit), min(waiting, u.most, limit)
	if len(got) < least || len(got) > most || len(got) < waiting && !gap {
		m.t.Fatalf("user %d on %s: got %d of %d messages and the gap %t, want %d to %d", user, x.Node(), len(got), waiting, gap, least, most)
	}
	same := func(a, b store.Message) bool { return a.Seq == b.Seq && bytes.Equal(a.Data, b.Data) }
	if !slices.EqualFunc(got, u.messages[len(u.messages)-len(got):], same) {
		m.t.Fatalf("user %d on %s: these are not the newest %d messages", user, x.Node(), len(got))
	}
}

func (m *retentionModel) checkAll() {
	last := m.state().LastSeq
	for _, x := range m.nodes {
		x.Await("the last message", func() bool { return x.Last() >= last })
		for user := range m.users {
			m.check(x, user, m.start)
			m.check(x, user, last-m.random.Uint64N(min(500, last-m.start)))
		}
	}
}

func (m *retentionModel) expire() {
	m.set(map[string]string{"inbox.age_max": "1m"})
	for end := time.Now().Add(70 * time.Second); time.Now().Before(end); {
		polled := m.nodes[0].Log.Info()
		m.nodes[0].Await("a poll", func() bool { return m.nodes[0].Log.Info() != polled })
		m.write(3, m.limit())
		m.checkAll()
	}
}

func TestRetentionModel(t *testing.T) { testRetentionModel(t, 1, 1, false) }

// The server does not record what it deletes for the size of the store. Under a higher limit, a crash brings it back.
func TestMessagesThatACrashBringsBackHideNoLoss(t *testing.T) {
	m := newRetentionModel(t, 1)
	m.must(m.nodes[0].Store("quiet", "", "the log begins here again").Err)
	m.write(200, m.limit())
	m.clean()
	m.set(map[string]string{"inbox.messages_max": "300", "inbox.bytes_max": "1MiB"})
	m.write(400, m.limit())
	m.set(map[string]string{"inbox.messages_max": "400", "inbox.bytes_max": "8MiB"})
	m.crash()
	m.checkAll()
}

func TestSurplusThatACrashBringsBackIsDeleted(t *testing.T) {
	m := newRetentionModel(t, 1)
	m.set(map[string]string{"inbox.messages_max": "300", "inbox.bytes_max": "1MiB"})
	m.write(600, m.limit())
	m.set(map[string]string{"inbox.messages_max": "20", "inbox.bytes_max": "8MiB"})
	m.clean()
	m.checkAll()
	m.crash()
	m.clean()
	if stored, most := m.state().Msgs, len(m.users)*(m.limit()+1); int(stored) > most {
		t.Errorf("the log has %d messages, want at most %d", stored, most)
	}
}

func newRetentionModel(t *testing.T, seed uint64) *retentionModel {
	t.Parallel()
	m := &retentionModel{t: t, random: rand.New(rand.NewPCG(seed, 0)), server: inboxtest.NewServer(t), registry: knob.NewRegistry(), copyDir: filepath.Join(t.TempDir(), "copy")}
	m.knobs = streams.NewKnobs(m.registry)
	m.set(map[string]string{"inbox.trim_max": "1000000", "inbox.timeout": "30s", "inbox.messages_max": "10", "inbox.bytes_max": "2MiB"})
	m.open()
	m.start = m.state().LastSeq
	return m
}

func testRetentionModel(t *testing.T, seed uint64, rounds int, expire bool) {
	m := newRetentionModel(t, seed)
	limits := func(messages, userBytes, age, bytes string) func() {
		return func() {
			m.set(map[string]string{"inbox.messages_max": messages, "inbox.user_bytes_max": userBytes, "inbox.age_max": age, "inbox.bytes_max": bytes})
		}
	}
	cleanAndCrash := func() {
		m.clean()
		m.crash()
	}
	events := []func(){m.crash, cleanAndCrash, m.restore,
		limits("3", "1MiB", "1m", "4MiB"), limits("80", "1MiB", "1h", "1MiB"), limits("20", "32KiB", "1m", "1MiB"), limits("40", "8MiB", "100h", "8MiB")}
	order := rand.New(rand.NewPCG(seed, 1)) // independent of the amount of traffic
	for round := range rounds {
		for _, i := range order.Perm(len(events)) {
			m.write(200, m.limit())
			m.checkAll()
			t.Log("event", i)
			events[i]()
			m.checkAll()
		}
		if expire && round == 0 {
			m.expire()
		}
	}
}
