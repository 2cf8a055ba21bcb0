package inbox

import (
	"fmt"
	"slices"
	"testing"
)

// Very many who come at once get what each would get alone.
func TestManyAtOnce(t *testing.T) {
	x := open(t, newStore(t), "inbox.messages_max", "5", "inbox.tries_max", "1000")
	const users = 3 * sweepLeast
	name := func(i int) string { return fmt.Sprint("user ", i) }
	var last uint64
	for n := range 7 {
		for i := range users {
			if i%7 < n { // from 6 messages down to none
				continue
			}
			tickets++
			if !x.Write(&Write{To: []byte(name(i)), Data: fmt.Append(nil, i, " ", n), Ticket: tickets}) {
				t.Fatal("no room")
			}
		}
		last = x.outcome(tickets).Seq
		if n == 2 {
			for i := 0; i < users; i += 3 {
				x.Ack(name(i), last)
			}
		}
	}
	x.wait("all to arrive", func() bool { return x.Last() >= last })
	x.floors.write()
	x.wait("floors to be stored", func() bool {
		s, err := x.js.Stream(t.Context(), streamFloors)
		return err == nil && s.CachedInfo().State.Msgs == users/3
	})
	r, end, err := newReading(x.Inbox)
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	asked, got := make(chan Ask, users), make([]*Batch, users)
	for i := range users {
		a := Ask{To: name(i), Floor: i%2 == 0, After: last - uint64(i), Got: func(b *Batch) { got[i] = b }}
		asked <- a
	}
	r.serve(<-asked, asked)
	for i := range users {
		alone := x.read(name(i), map[bool]int64{true: -1, false: int64(last) - int64(i)}[i%2 == 0])
		b := got[i]
		if b == nil || b.Err != nil || !slices.Equal(b.texts(), alone.texts()) || b.Missed != alone.Missed || b.More != alone.More || b.Upto != alone.Upto || b.Waiting != alone.Waiting {
			t.Fatalf("%s gets %+v with others, %+v alone", name(i), b, alone)
		}
	}
}
