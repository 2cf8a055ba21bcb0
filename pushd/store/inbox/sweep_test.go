package inbox

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// Very many who come at once get what each would get alone; and so do those who come a little later,
// when some have had so many more that the store has dropped what was read for the first.
func TestManyAtOnce(t *testing.T) {
	x := open(t, newStore(t), "inbox.messages_max", "5", "inbox.tries_max", "1000")
	const users = 3 * sweepLeast
	name := func(i int) string { return fmt.Sprint("user ", i) }
	var last uint64
	write := func(n int, to func(i int) bool) {
		for i := range users {
			if !to(i) {
				continue
			}
			tickets++
			if !x.Write(&store.Write{To: []byte(name(i)), Data: fmt.Append(nil, i, " ", n), Ticket: tickets}) {
				t.Fatal("no room")
			}
		}
		last = x.outcome(tickets).Seq
		x.wait("all to arrive", func() bool { return x.Last() >= last })
	}
	for n := range 7 {
		if write(n, func(i int) bool { return i%7 >= n }); n == 2 { // from 7 messages down to one
			for i := 0; i < users; i += 3 {
				x.Ack(name(i), last)
			}
		}
	}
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
	position := last
	f := func(count int) {
		t.Helper()
		ask := func(i int, got chan *store.Batch) store.Ask {
			return store.Ask{To: name(i), Floor: i%2 == 0, After: position - uint64(i), Got: func(b *store.Batch) { got <- b }}
		}
		asked, got := make(chan store.Ask, count), make([]chan *store.Batch, count)
		for i := range count {
			got[i] = make(chan *store.Batch, 1)
			asked <- ask(i, got[i])
		}
		r.serve(<-asked, asked)
		for i := range count {
			b := <-got[i]
			r.answer(r.begin(ask(i, got[i]), x.floors.of))
			alone := <-got[i]
			if b.Err != nil || !slices.Equal(texts(b), texts(alone)) || b.Missed != alone.Missed || b.More != alone.More || b.Upto != alone.Upto || b.Waiting != alone.Waiting {
				t.Fatalf("%s gets %+v with others, %+v alone", name(i), b, alone)
			}
		}
	}
	f(users)

	s := &swept{by: map[string][]store.Message{}} // which no timer takes away
	r.sweep(nil, s)
	x.reader.recent.Store(s)
	for n := range 8 {
		write(10+n, func(i int) bool { return i%9 > n })
	}
	if f(sweepLeast / 2); s.upto != last {
		t.Errorf("what was read before is not used: up to %d of %d", s.upto, last)
	}
}
