package session

import (
	"fmt"
	"strconv"
	"sync"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// lateInbox is a store that ends at 200 and that the node reaches when open is set. Every user
// follows the group news, which has a message at 150 that another device has acknowledged.
type lateInbox struct {
	storeNode
	mu   sync.Mutex
	open bool
	acks map[string]uint64
}

func (l *lateInbox) isOpen() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.open
}

func (l *lateInbox) Keeps() bool { return l.isOpen() }

func (l *lateInbox) FollowsKnown(string) bool { return l.isOpen() }

func (l *lateInbox) Alone() bool { return false }

func (l *lateInbox) Began() uint64 { return l.Last() }

func (l *lateInbox) Last() uint64 {
	if l.isOpen() {
		return 200
	}
	return 0
}

func (l *lateInbox) Follows(string) []string {
	if l.isOpen() {
		return []string{"news"}
	}
	return nil
}

func (l *lateInbox) Ack(user string, seq uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.acks[user] = seq
}

func (l *lateInbox) Read(q store.Ask) bool {
	if !l.isOpen() {
		return false
	}
	got := &store.Batch{From: q.After, Upto: 200}
	switch {
	case q.Floor:
		got.From = 200
	case q.After > 200:
		got = &store.Batch{Rewound: true, From: 200}
	case len(q.All) > 0 && q.After < 150:
		got.Messages = []store.Message{{Seq: 150, Data: []byte(`"data":"news"}`)}}
	}
	go q.Got(got)
	return true
}

func lateRig(t *testing.T, open bool) (*rig, *lateInbox) {
	in := &lateInbox{open: open, acks: map[string]uint64{}}
	return startRigWith(t, false, func(s *conn.Shared) { s.Inbox = in }), in
}

func positionOf(user string, seq uint64) string {
	return string(wire.Pos{Epoch: "test1", Stored: seq, Groups: seq, Owner: wire.OwnerOf(store.Hash([]byte(user)))}.Append(nil))
}

func TestPositionSurvivesUntilTheStoreIsOpen(t *testing.T) {
	for _, groups := range []string{"", "&group=other"} {
		r, in := lateRig(t, false)
		c := r.ws("user=u&resume=1&last=test1-0-100-100" + groups) // as released, without an owner
		if got := c.hello.str("pos"); got != positionOf("u", 100) {
			t.Errorf("hello has position %q, want %q", got, positionOf("u", 100))
		}
		r.send("u", "1", slab.Meta{})
		if p, _ := wire.ParsePos(c.expectData("1").str("pos")); p.Stored != 100 || p.Groups != 100 {
			t.Errorf("an ordinary message has position %+v", p)
		}
		r.do(func() {
			in.mu.Lock()
			in.open = true
			in.mu.Unlock()
			r.table.MailCame()
		})
		c.expectData("news")
	}
}

func TestUnusablePositionAcknowledgesNothing(t *testing.T) {
	for _, last := range []string{positionOf("alice", 100), positionOf("bob", 900)} {
		r, in := lateRig(t, true)
		c := r.ws("user=bob&resume=1&last=" + last)
		c.expectType("gap")
		c.say(fmt.Sprintf(`{"type":"ack","pos":%q}`, positionOf("alice", 100)))
		for c.read().str("type") != "error" {
		}
		in.mu.Lock()
		if len(in.acks) > 0 {
			t.Errorf("position %s acknowledged %v", last, in.acks)
		}
		in.mu.Unlock()
	}
}

func TestReplayLongerThanTheQueue(t *testing.T) {
	r := newRig(t, "replay.messages_max", "4096", "queue.messages_max", "16")
	first := r.ws("user=u&resume=1")
	first.conn.Close()
	r.eventually("gone", func() bool { return r.table.Live() == 0 })
	for i := range 500 {
		r.send("u", strconv.Itoa(i), slab.Meta{})
	}
	c := r.ws("user=u&resume=1&last=" + first.hello.str("pos"))
	r.send("u", "500", slab.Meta{})
	for i := range 501 {
		c.expectData(strconv.Itoa(i))
	}
}
