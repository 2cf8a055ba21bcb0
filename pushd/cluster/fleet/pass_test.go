package fleet

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/pushd/broker/publish"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

func same(t *testing.T, what string, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

func TestWhereabouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := fleetOf("a", "b", "c")
		defer end(nodes...)
		a, b, c := nodes[0], nodes[1], nodes[2]
		b.come("bob")
		same(t, "asked for", a.send("bob", 1), "1 none x1, 1 done")
		same(t, "known", a.send("bob", 2), "2 none x1, 2 done")
		c.come("bob") // with a second device
		time.Sleep(10 * time.Millisecond)
		same(t, "on two", a.send("bob", 3), "3 none x1, 3 none x1, 3 done")
		b.set("bob", router.Absent)
		same(t, "left b", a.send("bob", 4), "4 none x1, 4 done")
		same(t, "b has", b.gets(), "[<bob> 1 <bob> 2 <bob> 3]")
		same(t, "c has", c.gets(), "[<bob> 3 <bob> 4]")
		c.set("bob", router.Absent)
		same(t, "gone", a.send("bob", 5), "5 absent")
		same(t, "still gone", a.send("bob", 6), "6 absent")
		b.come("bob")
		time.Sleep(10 * time.Millisecond)
		same(t, "back", a.send("bob", 7), "7 none x1, 7 done")
		same(t, "never seen", a.send("eve", 8), "8 absent")
		b.set("kim", router.Kept)
		same(t, "held", a.send("kim", 9), "9 kept")
		a.come("kim")
		same(t, "here, and held there", a.send("kim", 10), "10 done")
		a.come("ann")
		a.send("ann", 11)
		same(t, "only here", a.send("ann", 12), "here")
	})
}

func TestGroupsAndAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := fleetOf("a", "b", "c")
		defer end(nodes...)
		a, b, c := nodes[0], nodes[1], nodes[2]
		same(t, "nobody", a.send("#news", 1), "1 done")
		c.come("#news")
		time.Sleep(10 * time.Millisecond)
		same(t, "one", a.send("#news", 2), "2 none x1, 2 done")
		same(t, "everybody", a.send("#", 3), "3 none x1, 3 none x1, 3 done")
		same(t, "b has", b.gets(), "[<#> 3]")
		same(t, "c has", c.gets(), "[<#news> 2 <#> 3]")
	})
}

// A node that does not answer is no reason to say that nobody is there, nor that somebody
// has no other connection there.
func TestSilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := fleetOf("a", "b", "c")
		defer end(nodes...)
		a, b, c := nodes[0], nodes[1], nodes[2]
		b.come("bob")
		c.come("carl")
		same(t, "before", a.send("bob", 1), "1 none x1, 1 done")
		b.mute(true)
		same(t, "not known yet", a.send("bob", 2), "")
		same(t, "to others at once", a.send("carl", 3), "3 none x1")
		time.Sleep(5 * time.Second)
		a.mu.Lock()
		slices.Sort(a.told)
		same(t, "given up", a.told, "[2 unreachable 3 none x1 3 unreachable]")
		a.mu.Unlock()
		if l := a.Links(); !l[0].Silent || l[0].Lost == 0 || l[1].Silent || l[1].Sent == 0 {
			t.Errorf("links: %+v", l)
		}
		same(t, "known to be silent", a.send("bob", 4), "4 unreachable")
		same(t, "others", a.send("carl", 5), "5 none x1, 5 unreachable")
		same(t, "everybody", a.send("#", 6), "6 none x1, 6 unreachable")
		b.mute(false)
		time.Sleep(time.Second)
		same(t, "back", a.send("bob", 7), "7 none x1, 7 done")
		same(t, "b has", b.gets(), "[<bob> 1 <bob> 7]")
		a.meet([]*fakeNode{a, c})
		same(t, "no member any more", a.send("bob", 8), "8 absent")
	})
}

// Nor is one that this node has yet to meet, as after its start.
func TestNodesToBeMet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := fleetOf("a", "b")
		defer end(nodes...)
		a, b := nodes[0], nodes[1]
		b.come("bob")
		a.come("ann")
		a.meet(nil)
		same(t, "alone", a.send("bob", 1), "here")
		a.SetApart(true)
		same(t, "not met yet", a.send("bob", 2), "2 unreachable")
		same(t, "here", a.send("ann", 3), "3 unreachable")
		same(t, "everybody", a.send("#", 4), "4 unreachable")
		a.meet(nodes)
		time.Sleep(time.Second)
		same(t, "met", a.send("bob", 5), "5 none x1, 5 done")
	})
}

// What one publisher sends to one user stays in order, whether he is asked for or known.
func TestOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := fleetOf("a", "b")
		defer end(nodes...)
		a, b := nodes[0], nodes[1]
		want := []string{}
		for i := range uint32(300) {
			if i%100 == 0 {
				b.come(fmt.Sprint("u", i/100))
			}
			to := fmt.Sprint("u", i/100)
			a.post(t, to, i)
			want = append(want, fmt.Sprintf("<%s> %d", to, i))
			if i%7 == 0 {
				time.Sleep(100 * time.Microsecond)
			}
		}
		time.Sleep(time.Second)
		got := b.gets()
		for _, list := range [][]string{got, want} {
			slices.SortStableFunc(list, func(x, y string) int { return int(x[2]) - int(y[2]) })
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %v", got)
		}
	})
}

// Who says goodbye still hears: else it waits for link.silence_max, and all others with it.
func TestGoodbyeWaitsForNoSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := fleetOf("a", "b")
		defer end(nodes...)
		a, b := nodes[0], nodes[1]
		a.post(t, "#", 1)
		begin := time.Now()
		a.meet(nil)
		same(t, "seconds", time.Since(begin).Truncate(time.Second), "0s")
		same(t, "b has", b.gets(), "[<#> 1]")
	})
}

// While some peers are dialled and others not, nobody is called absent.
func TestPeersAreMetAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := fleetOf("a")[0]
		defer end(a)
		a.SetApart(true)
		dial := func() (func([]byte) error, func(), error) {
			same(t, "meanwhile", a.send("bob", 1), "1 unreachable")
			return func([]byte) error { return nil }, func() {}, nil
		}
		_ = a.SetPeers(t.Context(), []Peer{{Name: "b", Dial: dial}, {Name: "c", Dial: dial}})
	})
}

// A message that waits for an answer of a user's old node is not left behind when he moves.
func TestWhatWaitsGoesBeforeTheMark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := fleetOf("a", "old", "new")
		defer end(nodes...)
		a, old := nodes[0], nodes[1]
		old.come("bob")
		old.mute(true)
		a.post(t, "bob", 1)
		time.Sleep(10 * time.Millisecond)
		var question handover.Enc
		appendRecall(&question, &router.Recall{User: "bob"})
		a.named("new").recalled(question)
		same(t, "bytes that wait", a.names.waiting.Load(), 0)
		old.mute(false)
		time.Sleep(time.Second)
		same(t, "the old one has", old.gets(), "[<bob> 1]")
	})
}

// Who is announced gets all from then on; or, where a node is cut off, its publishers hear that he may not.
func TestAnnounce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := fleetOf("a", "b", "c")
		defer end(nodes...)
		a, b, c := nodes[0], nodes[1], nodes[2]
		join := func(group string) {
			known := make(chan bool)
			c.come("#" + group)
			same(t, "announced", c.Announce(nil, []string{group}, func(sure bool) { known <- sure }) && <-known, true)
			same(t, "the next one waits", c.Announce(nil, []string{group}, nil), false)
		}
		for _, group := range []string{"#room", "#hall"} {
			b.come(group)
			a.send(group, 1)
		}
		join("room")
		same(t, "both", a.send("#room", 2), "2 none x1, 2 none x1, 2 done")
		c.mute(true)
		join("hall")
		same(t, "cut off", a.send("#hall", 3), "3 none x1, 3 unreachable")
	})
}

func TestNothingOvertakesWhatWaitsForAnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := fleetOf("a", "b")
		defer end(nodes...)
		a, b := nodes[0], nodes[1]
		a.send("bob", 1)
		b.mute(true)
		a.post(t, "bob", 2)
		b.set("bob", router.Routed)
		a.named("b").hear(kindCame, hashOf(message("bob", 0, 0)[0].To)) // crosses the question
		a.post(t, "bob", 3)
		b.mute(false)
		time.Sleep(time.Second)
		same(t, "b has", b.gets(), "[<bob> 2 <bob> 3]")
	})
}

func TestManyAreAskedForInOneFrame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := fleetOf("a", "b")
		defer end(nodes...)
		a, b := nodes[0], nodes[1]
		var all []publish.Passed
		for i := range 1000 {
			all = append(all, message(fmt.Sprint("u", i), 1, router.Absent)...)
		}
		asked, said := a.named("b").link.Stats(), b.named("a").link.Stats()
		same(t, "taken", a.Pass(all), 1000)
		time.Sleep(time.Second)
		same(t, "frames of questions", a.named("b").link.Stats().Frames-asked.Frames, 1)
		same(t, "records of answers", b.named("a").link.Stats().Out-said.Out, 1)
		same(t, "told", len(a.told), 1000)
		same(t, "of each", slices.Compact(a.told), "[1 absent]")
	})
}

// Only who waits for an outcome has a frame sent for it.
func TestOutcomesOfPatientPublishers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := fleetOf("a", "b")
		defer end(nodes...)
		a, b := nodes[0], nodes[1]
		b.come("bob")
		a.send("bob", 1)
		b.gets()
		f := func(patient bool, atOnce, soon string) {
			t.Helper()
			a.told = nil
			m := message("bob", 2, router.Absent)
			m[0].Patient = patient
			a.Pass(m)
			synctest.Wait()
			same(t, "b has", b.gets(), "[<bob> 2]")
			same(t, "at once", a.tells(), atOnce)
			time.Sleep(25 * time.Millisecond)
			same(t, "soon", a.tells(), soon)
		}
		f(true, "", "2 none x1, 2 done")
		f(false, "2 none x1, 2 done", "2 none x1, 2 done")
	})
}
