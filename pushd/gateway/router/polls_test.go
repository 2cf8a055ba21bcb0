package router

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"
)

const returnMS = uint32(ReturnTime / time.Millisecond)

func TestPollKeepsAUserOnlineAndInGroups(t *testing.T) {
	const tickMS = 100
	for loop, start := range []uint32{1, returnMS - tickMS, math.MaxUint32 - returnMS/4} {
		b := newBench(t, 100)
		b.now = start - start%returnMS
		b.Expire()
		b.now = start
		b.NotePollEnd(loop, []string{"ann"}, []string{"room"})
		for age := time.Duration(0); age <= 2*ReturnTime; age += tickMS * time.Millisecond {
			b.Expire()
			online, member := b.Present("ann"), slices.Contains(b.Polling("room"), "ann")
			if online != (age < leaveAfter) || member != (age < ReturnTime) || b.Present("bob") || len(b.Polling("hall")) > 0 {
				t.Fatalf("%v after a poll at %d: online %v, a member %v", age, start, online, member)
			}
			b.now += tickMS
		}
		if n := &b.polls[loop]; n.current != nil || n.previous != nil {
			t.Errorf("a poll at %d is never dropped", start)
		}
		b.close()
	}
}

func TestOnlyAPollKeepsAUserOnline(t *testing.T) {
	b := newBench(t, 100)
	defer b.close()
	l := b.login(t, "ann", 1, &Resume{})
	if !b.Present("ann") {
		t.Error("a connected user is offline")
	}
	b.Drop(h(1), l)
	if b.Present("ann") {
		t.Error("a user whose stream has ended is online")
	}
}

func TestPollNotesHaveALimit(t *testing.T) {
	b := newBench(t, 100)
	defer b.close()
	groups := make([]string, pollNotesMax)
	for i := range groups {
		groups[i] = fmt.Sprint(i)
	}
	b.NotePollEnd(0, []string{"ann"}, groups)
	if last := len(groups) - 1; len(b.Polling(groups[last-1])) != 1 || len(b.Polling(groups[last])) != 0 {
		t.Errorf("the limit is not at %d notes", pollNotesMax)
	}
	b.now += returnMS - 1
	b.NotePollEnd(0, []string{"ann"}, groups[:1])
	b.now++
	if len(b.Polling(groups[0])) != 1 || len(b.Polling(groups[1])) != 0 {
		t.Error("a full table does not renew the notes that it has")
	}
}

// BenchmarkPollNotes has 100,000 users with long polls, each in one of 1,000 groups.
func BenchmarkPollNotes(b *testing.B) {
	r := newBench(b, 100)
	defer r.close()
	users, groups := make([]string, 100_000), make([]string, 1000)
	for i := range users {
		users[i], groups[i%len(groups)] = fmt.Sprint("user-", i), fmt.Sprint("room-", i%len(groups))
	}
	note := func(i int) { r.NotePollEnd(i%len(r.polls), users[i%len(users):][:1], groups[i%len(groups):][:1]) }
	for i := range users {
		note(i)
	}
	run := func(name string, step func(i int)) {
		b.Run(name, func(b *testing.B) {
			for i := 0; b.Loop(); i++ {
				step(i)
			}
		})
	}
	run("note", note)
	run("online", func(i int) { r.Present(users[i%len(users)]) })
	run("members", func(i int) { r.Polling(groups[i%len(groups)]) })
}
