//go:build integration

package inbox_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
)

// kept is what a model knows of a user: texts in order, by position.
type kept struct {
	seqs  []uint64
	texts map[uint64]string
	maybe map[string]bool // of which the store has not said whether it has them
	acked uint64
}

// TestModel holds an inbox to a list per user, while its store is ended and started again.
func TestModel(t *testing.T) {
	s := inboxtest.NewServer(t)
	x := inboxtest.Open(t, s, "inbox.timeout", "100ms", "inbox.tries_max", "1000000", "inbox.messages_max", "600")
	rnd := rand.New(rand.NewPCG(testsize.Seed(t), 1))
	users := map[string]*kept{}
	for i := range 5 {
		users[fmt.Sprint("user ", i)] = &kept{texts: map[uint64]string{}, maybe: map[string]bool{}}
	}
	for step := range 600 {
		name := fmt.Sprint("user ", rnd.IntN(len(users)))
		u := users[name]
		switch n := rnd.IntN(100); {
		case n < 55:
			text := fmt.Sprint(step)
			o := x.Store(name, text, text)
			for try := 0; o.Err != nil && try < 3; try++ {
				o = x.Store(name, text, text)
			}
			if o.Err != nil {
				u.maybe[text] = true
				continue
			}
			u.seqs = append(u.seqs, o.Seq)
			u.texts[o.Seq] = text
		case n < 65 && len(u.seqs) > 0:
			if at := u.seqs[rnd.IntN(len(u.seqs))]; at > u.acked {
				x.Ack(name, at)
				u.acked = at
			}
		case n < 97:
			after := int64(-1)
			if n < 80 && len(u.seqs) > 0 {
				after = int64(u.seqs[rnd.IntN(len(u.seqs))])
			}
			u.check(t, x, name, after)
		case n < 99:
			s.Stop()
			for range rnd.IntN(3) {
				text := fmt.Sprint(step, " away")
				if o := x.Store(name, text, text); o.Err == nil {
					t.Fatal("stored without a store")
				}
				u.maybe[text] = true
			}
			s.Start()
			x.Await("the store", func() bool { return x.Store("nobody", "", "x").Err == nil })
		}
	}
	for name, u := range users {
		u.check(t, x, name, 0)
		u.check(t, x, name, -1)
	}
}

// check reads behind a position, or behind the floor if that is negative.
func (u *kept) check(t *testing.T, x *inboxtest.Node, name string, after int64) {
	t.Helper()
	from, at := uint64(max(0, after)), after
	if after < 0 {
		from = u.acked
	}
	var got []store.Message
	for {
		var b *store.Batch
		x.Await("the store", func() bool { b = x.Fetch(name, at); return b.Err == nil })
		got = append(got, b.Messages...)
		if !b.More {
			break
		}
		at = int64(got[len(got)-1].Seq)
	}
	last := uint64(0)
	have := map[uint64]string{}
	for _, m := range got {
		if m.Seq <= last {
			t.Fatalf("%s: %d comes after %d", name, m.Seq, last)
		}
		last, have[m.Seq] = m.Seq, string(m.Data)
		if want, ok := u.texts[m.Seq]; want != string(m.Data) && (ok || !u.maybe[string(m.Data)]) {
			t.Fatalf("%s: at %d is %q, want %q", name, m.Seq, m.Data, want)
		}
	}
	for _, seq := range u.seqs {
		if seq > from && have[seq] == "" {
			t.Fatalf("%s: %d is missing behind %d", name, seq, from)
		}
	}
}
