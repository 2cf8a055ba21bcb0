package replay

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"
	"unsafe"

	"pgregory.net/rapid"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/grouptable"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

type tester interface {
	Fatal(...any)
	Cleanup(func())
}

// newBuffer returns the only buffer of a new node. The test fails if a message is leaked.
func newBuffer(t tester, epoch string, limit int64) Buffer {
	messages, err := slab.NewMessages(1<<26, func() int64 { return 1 << 25 })
	if err != nil {
		t.Fatal(err)
	}
	memory, err := slab.Map("test", 1<<22)
	if err != nil {
		t.Fatal(err)
	}
	groups, err := grouptable.New()
	if err != nil {
		t.Fatal(err)
	}
	knobs := knob.NewRegistry()
	clock := func() uint32 { return 1 }
	ttl := knobs.Duration(knob.Spec{Name: "replay.ttl", Risk: knob.Low, Help: "A limit."}, time.Minute, 0, time.Hour)
	pool := NewPool(Config{Messages: messages, Clock: clock, Epoch: epoch, Activity: NewActivity(groups, 1, clock, ttl, true),
		MessagesMax: knobs.Int(knob.Spec{Name: "replay.messages_max", Unit: "messages", Risk: knob.Low, Help: "A limit."}, limit, 0, 100)})
	shard := pool.NewShard(memory, 1)
	b := shard.Buffer(shard.Create(1))
	t.Cleanup(func() {
		defer groups.Close()
		defer memory.Close()
		defer messages.Close()
		b.Delete()
		if messages.Bytes() != 0 || pool.Bytes() != 0 {
			t.Fatal("leaked bytes:", messages.Bytes(), "counted bytes:", pool.Bytes())
		}
	})
	return b
}

// publish appends the message with the number n to the buffers.
func publish(n int, buffers ...Buffer) {
	for _, b := range buffers {
		messages, text := b.shard.pool.config.Messages, strconv.Itoa(n)
		msg, tail, _ := messages.New(len(text), slab.Meta{})
		copy(tail, text)
		b.Append(msg, 1<<32+uint64(n))
		messages.Release(msg)
	}
}

// consume releases the messages of a replay, and returns their numbers.
func consume(b Buffer, q *Resume) (numbers []int) {
	messages := b.shard.pool.config.Messages
	for _, m := range q.Messages {
		n, _ := strconv.Atoi(string(messages.Tail(m.Msg)))
		numbers = append(numbers, n)
		messages.Release(m.Msg)
	}
	return numbers
}

func transfer(t tester, from, to Buffer, q *Request) (received *Snapshot) {
	sent, decoder := from.Snapshot(q), to.shard.pool.NewDecoder()
	defer sent.Release()
	sent.Encode(q.Epoch, func(kind handover.Kind, record handover.Enc) {
		var err error
		received, err = decoder.Take(kind, record)
		if err != nil {
			t.Fatal(err)
		}
	})
	t.Cleanup(received.Release)
	return received
}

func TestSizes(t *testing.T) {
	if h, e := unsafe.Sizeof(header{}), unsafe.Sizeof(entry{}); h != 72 || e != 24 {
		t.Errorf("a header has %d bytes and an entry has %d, want 72 and 24", h, e)
	}
}

func TestPositionZeroIsSkipped(t *testing.T) {
	b := newBuffer(t, "", 8)
	publish(1, b)
	b.pos = ^uint32(0)
	publish(2, b)
	if b.Pos() != 1 || b.Len() != 1 {
		t.Errorf("position %d with %d messages, want 1 with 1", b.Pos(), b.Len())
	}
}

// Messages are published between all steps of a move. The client gets all of them, or a gap and then the newest.
func TestMove(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		limit := rapid.IntRange(1, 12).Draw(t, "limit")
		old, next := newBuffer(t, "old", int64(limit)), newBuffer(t, "next", int64(limit))
		last := 0
		send := func(step string, buffers ...Buffer) {
			for range rapid.IntRange(0, 4).Draw(t, step) {
				last++
				publish(last, buffers...)
			}
		}
		send("connected", old)
		had, request := last, &Request{Epoch: "old", After: old.Pos()}
		send("disconnected", old)
		send("before the cut", old, next)
		next.Cut(request)
		send("before the snapshot", old, next)
		snapshot := transfer(t, old, next, request)
		send("before the resume", old, next)

		var q Resume
		next.ResumeFrom(request, snapshot, &q)
		got := consume(next, &q)
		for i, n := range got {
			if n != last-len(got)+1+i || n <= had {
				t.Fatalf("after message %d of %d, the client got %v", had, last, got)
			}
		}
		if missed := last - had; !q.Gap && len(got) != missed || q.Gap && missed <= limit {
			t.Fatalf("the client missed %d messages, and got %v with gap %v", missed, got, q.Gap)
		}
		var other Resume
		next.Replay(next.First(), &other)
		if got := consume(next, &other); len(got) > limit || !slices.IsSorted(got) {
			t.Fatalf("another client of the user got %v", got)
		}
	})
}

func TestRecentMessagesEndAtAHoleAndComeOnce(t *testing.T) {
	b := newBuffer(t, "old", 8)
	publish(1, b)
	b.AddHole()
	publish(2, b)
	publish(3, b)
	b.addSegment(slices.Collect(b.all)[2:])
	publish(4, b)
	var got []string
	b.Recent(func(msg slab.Ref, _ uint64) bool {
		got = append(got, string(b.shard.pool.config.Messages.Tail(msg)))
		return true
	})
	if fmt.Sprint(got) != "[4 3 2]" {
		t.Errorf("the standby gets %v", got)
	}
}

func FuzzSnapshot(f *testing.F) {
	old := newBuffer(f, "old", 8)
	publish(1, old)
	old.addSegment([]entry{{}})
	seed := old.Snapshot(&Request{Epoch: "old"})
	seed.Encode("old", func(_ handover.Kind, record handover.Enc) { f.Add([]byte(record)) })
	seed.Release()
	f.Fuzz(func(t *testing.T, record []byte) {
		b, request := newBuffer(t, "next", 2), &Request{Epoch: "old"}
		snapshot, err := b.shard.pool.NewDecoder().Take(handover.KindRing, record)
		if err != nil {
			return
		}
		b.ResumeFrom(request, snapshot, &Resume{})
		for n := range 4 {
			publish(n, b)
		}
		if b.Len() != 2 {
			t.Errorf("the buffer has %d messages, want 2", b.Len())
		}
	})
}

func TestFullLogOfAStandbyGivesAGapAndItsMessages(t *testing.T) {
	pool, q := newBuffer(t, "a", 2).shard.pool, &Request{User: "ann", After: 7}
	restored := 0
	restore := func() slab.Ref {
		restored++
		return 0
	}
	messages := []HeldMessage{{1 << 40, restore}, {2 << 40, restore}}
	if s := pool.SnapshotOfHeld(q, []uint64{99}, messages[:1], false); s != nil {
		t.Error("a log that has dropped nothing claims an unknown position")
	}
	if s := pool.SnapshotOfHeld(q, []uint64{99}, messages, false); s == nil || !s.overflowed(q) || restored != 2 {
		t.Errorf("got %+v with %d messages", s, restored)
	}
}
