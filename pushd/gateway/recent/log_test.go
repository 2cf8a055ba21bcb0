package recent

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/nametable"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

var room = []byte("room")

func allLoops(int) bool { return true }

// world is the gateways of one group. Queries and their answers wait in steps, like messages.
type world struct {
	t        testing.TB
	gateways []*gateway
	steps    chan func()
	inexact  int // answers that are still to be inexact
	now      uint32
	ofUser   bool // the gateways have the log of a user instead
	doubts   bool // see Peers.TrustsHeld
}

type gateway struct {
	*Set
	world *world
	epoch string
	knobs *knob.Registry

	membersAreOld bool
	withdrawn     int
}

func newWorld(t testing.TB, gateways int) *world {
	w := &world{t: t, steps: make(chan func(), 1024)}
	for i := range gateways {
		messages, err := slab.NewMessages(1<<26, func() int64 { return 1 << 25 })
		if err != nil {
			t.Fatal(err)
		}
		groups, err := nametable.New("groups")
		if err != nil {
			t.Fatal(err)
		}
		r := knob.NewRegistry()
		limit := func(name string, value int64) *knob.Int {
			return r.Int(knob.Spec{Name: name, Unit: "messages", Risk: knob.Low, Help: "A limit."}, value, 0, 1<<30)
		}
		duration := func(name string, value time.Duration) *knob.Duration {
			return r.Duration(knob.Spec{Name: name, Risk: knob.Low, Help: "A limit."}, value, 0, 24*time.Hour)
		}
		g, limits := &gateway{world: w, epoch: fmt.Sprint("e", i), knobs: r}, Limits{limit("log.messages_max", 50), limit("log.size_max", 1<<20)}
		g.Set, err = New(Config{Loops: 1, Table: groups, Messages: messages, Clock: func() uint32 { return w.now }, Nanos: func() int64 { return int64(w.now) * 1e6 },
			OfUsers: limits, OfGroups: limits, GroupsMax: limit("groups.max", 2), PositionBytes: limit("log.positions_max", 1<<20),
			TTL: duration("log.ttl", time.Minute), PositionTTL: duration("log.position_ttl", time.Hour),
			GroupIsNewer: func(string, time.Duration) bool { return !g.membersAreOld }})
		if err != nil {
			t.Fatal(err)
		}
		g.SetPeers(g)
		g.SetInFleet(true)
		w.gateways = append(w.gateways, g)
		t.Cleanup(func() {
			if _ = g.Close(); messages.Bytes() != 0 || g.Bytes() != 0 {
				t.Errorf("%d bytes of messages are left, and %d are counted", messages.Bytes(), g.Bytes())
			}
			messages.Close()
			groups.Close()
		})
	}
	return w
}

func (g *gateway) After(pause time.Duration, f func()) { time.AfterFunc(pause, f) }

func (g *gateway) LossDelay() time.Duration { return time.Second }

func (g *gateway) Changed(Name)         {}
func (g *gateway) Offer(Name, Position) {}
func (g *gateway) Withdraw(Name)        { g.withdrawn++ }
func (g *gateway) TrustsHeld() bool     { return !g.world.doubts }

func (g *gateway) name(text string) Name { return Name{g.world.ofUser, text} }
func (g *gateway) Open(text string) Log  { return g.shelfOf(g.name(text)).Open(text, g.membersAreOld) }
func (g *gateway) Of(text []byte) Log    { return g.Set.Of(g.name(string(text))) }
func (g *gateway) Drop(text string)      { g.Of([]byte(text)).dropIf(func(locked) bool { return true }) }

func (g *gateway) set(name string, value any) {
	if _, err := g.knobs.Set(name, fmt.Sprint(value), "test", ""); err != nil {
		g.world.t.Fatal(err)
	}
}

// forBothKinds runs a test with the logs of a group, and with those of a user.
func forBothKinds(t *testing.T, gateways int, test func(*testing.T, *world)) {
	for _, ofUser := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, gateways)
			w.ofUser = ofUser
			if test(t, w); t.Failed() {
				t.Log("of a user: ", ofUser)
			}
		})
	}
}

func (g *gateway) AskLogs(_ Name, from string, query []byte, cut func(), done func([][]byte, bool, time.Duration)) bool {
	w := g.world
	w.steps <- func() {
		cut()
		var answers [][]byte
		for _, other := range w.gateways {
			if other != g && (from == "" || from == other.epoch) {
				answers = append(answers, other.Answer(query, other.epoch, 1<<20))
			}
		}
		w.inexact--
		exact := w.inexact < 0
		w.steps <- func() { done(answers, exact, 0) }
	}
	return true
}

func (w *world) step() bool {
	select {
	case step := <-w.steps:
		step()
		return true
	default:
		return false
	}
}

// settle runs until no search is left. It needs a synctest bubble.
func (w *world) settle() {
	for quiet := 0; quiet < 2; quiet++ {
		for w.step() {
			quiet = 0
		}
		<-time.After(2 * time.Second)
	}
}

// add logs message n, and returns where it has gone and its position, if it has one.
func (g *gateway) add(n int) (Added, *Position) { return g.addTo(room, n, uint64(n)) }

func (g *gateway) addTo(group []byte, n int, mark uint64) (Added, *Position) {
	tail := fmt.Sprintf(`"data":%d}`, n)
	msg, b, _ := g.Messages.New(len(tail), slab.Meta{})
	copy(b, tail)
	msg, tag := g.Of(group).Append(msg, mark, allLoops)
	defer g.Messages.Release(msg)
	if g.world.ofUser && g.Of(group).Status().Agreed {
		return tag, &tag.Position
	}
	if tail := g.Messages.Tail(msg); Stamped(tail) {
		p, _ := ParsePosition(string(tail[len(stampKey):][:positionLen]))
		return tag, &p
	}
	return tag, nil
}

func (g *gateway) number(msg slab.Ref) (n int) {
	_, _ = fmt.Sscanf(string(unstamped(g.Messages.Tail(msg))), `"data":%d}`, &n)
	g.Messages.Release(msg)
	return n
}

// resume returns the messages after a position, or false for a gap.
func (g *gateway) resume(p Position) (got []int, ok bool) {
	l, searched := g.Open("room"), false
	l.Search(&p, func() { searched = true })
	if g.world.settle(); !searched {
		g.world.t.Fatal("the search has not ended")
	}
	place, ok := l.Find(p)
	return got, ok && l.Read(&place, func(msg slab.Ref, _ Index, _ Position) bool { got = append(got, g.number(msg)); return true }) == cursor.None
}

func (g *gateway) start() Position {
	l := g.Open("room")
	l.Search(nil, func() {})
	g.world.settle()
	_, p, _ := l.Start(l.End().At)
	return p
}

// Gateways join at any time, also together, while messages flow, two owners swap messages, and
// gateways lose some. A position that is found yields exactly the messages that its client lacks.
// Without faults, every recent position is found.
func TestPositionsAreExactOrUnknown(t *testing.T) {
	for seed := range uint64(100) {
		forBothKinds(t, 4, func(t *testing.T, w *world) {
			rnd, faults := rand.New(rand.NewPCG(seed, 0)), seed%2 == 1
			type client struct {
				pos Position
				has []int // all messages that are before the position on its gateway
			}
			var clients []client
			sent, order := 0, map[*gateway][]int{}
			for range 20 {
				w.gateways[rnd.IntN(4)].Open("room").Search(nil, func() {})
				for range rnd.IntN(3) {
					w.step()
				}
				sent += 2
				for _, g := range w.gateways {
					pair := []int{sent - 1, sent}
					if faults && rnd.IntN(10) == 0 {
						slices.Reverse(pair)
					}
					for _, n := range pair {
						if order[g] = append(order[g], n); faults && rnd.IntN(40) == 0 {
							g.Of(room).Interrupt()
						} else if _, p := g.add(n); p != nil {
							clients = append(clients, client{*p, slices.Clone(order[g])})
						}
					}
				}
			}
			w.settle()
			for range min(10, len(clients)) {
				c := clients[rnd.IntN(len(clients))]
				got, ok := w.gateways[rnd.IntN(4)].resume(c.pos)
				all := slices.Sorted(slices.Values(slices.Concat(c.has, got)))
				if ok && (len(all) != sent || len(slices.Compact(all)) != sent) || !ok && !faults {
					t.Fatalf("seed %d: a client with %v gets %v, %t", seed, c.has, got, ok)
				}
			}
		})
	}
}

func TestInexactAnswerIsNotAdopted(t *testing.T) {
	for inexact, want := range []bool{true, true, false} {
		forBothKinds(t, 2, func(t *testing.T, w *world) {
			p := w.gateways[0].start()
			w.inexact = inexact
			if _, ok := w.gateways[1].resume(p); ok != want {
				t.Errorf("after %d inexact answers the position is found: %t", inexact, ok)
			}
		})
	}
}

func TestLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		g := w.gateways[0]
		start := g.start()
		var positions []Position
		for n := range 51 {
			_, p := g.add(1 + n)
			positions = append(positions, *p)
		}
		f := func(p Position, want int) {
			t.Helper()
			if got, ok := g.resume(p); len(got) != max(0, want) || ok != (want >= 0) {
				t.Errorf("got %d messages, %t; want %d", len(got), ok, want)
			}
		}
		f(start, -1)
		f(positions[0], 50)
		if _, err := g.knobs.Set("log.size_max", "8000", "test", ""); err != nil {
			t.Fatal(err)
		}
		if g.Expire(); g.Bytes() > 1000 || g.Bytes() < 800 {
			t.Errorf("one group holds %d of 8000 bytes", g.Bytes())
		}
		w.now += 60_000
		if g.Expire(); g.Bytes() != 0 {
			t.Errorf("after the ttl there are %d bytes", g.Bytes())
		}
		f(positions[49], -1)
		f(positions[50], 0) // the position of a quiet group does not expire
		if !g.Open("a").Exists() || !g.Open("b").Exists() || !g.Open("c").Exists() || g.Open("d").Exists() {
			t.Error("there must be room for twice groups.max logs")
		}
	})
}

func TestWalksFollowTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newWorld(t, 1).gateways[0]
		g.start()
		tags := []Tag{0}
		for n := range 60 {
			tag, _ := g.add(1 + n)
			tags = append(tags, tag.Tag())
		}
		f := func(n int, want string) {
			t.Helper()
			w := g.Of(room).Walk(0, tags[n])
			var earlier []int
			for _, msg := range w.Earlier {
				earlier = append(earlier, g.number(msg))
			}
			if got := fmt.Sprint("late ", w.Late, ", gap ", w.Gap, ", ", earlier); got != want {
				t.Errorf("message %d: %s, want %s", n, got, want)
			}
		}
		f(1, "late false, gap false, []") // although the log has dropped it
		f(13, "late false, gap true, [11 12]")
		f(12, "late true, gap false, []")
		f(15, "late false, gap false, [14]")
		f(16, "late false, gap false, []")
	})
}

func FuzzAnswer(f *testing.F) {
	w := newWorld(f, 1)
	g := w.gateways[0]
	l := g.Open("room").lock()
	l.agreed = true
	l.unlock()
	g.add(1)
	q := query{name: g.name("room"), from: g.epoch, wants: []uint64{1}}
	f.Add(q.encode())
	f.Add(g.Answer(q.encode(), g.epoch, 1<<20))
	f.Fuzz(func(t *testing.T, b []byte) {
		g.Answer(b, g.epoch, 1<<20)
		if a := decodeAnswer(b); a != nil {
			l := g.Of(room).lock()
			entries, _ := a.messages(l)
			l.unlock()
			for _, e := range entries {
				if !strings.HasPrefix(string(g.Messages.Tail(e.msg)), stampKey+e.pos.String()) {
					t.Errorf("a copied message lacks its position: %s", g.Messages.Tail(e.msg))
				}
				g.Messages.Release(e.msg)
			}
		}
	})
}

// A publisher has found a log just before it is dropped.
func TestDroppedLogKeepsNoMessage(t *testing.T) {
	g := newWorld(t, 1).gateways[0]
	l := g.Open("room")
	g.Drop("room")
	msg, _, _ := g.Messages.New(1, slab.Meta{})
	msg, tag := l.Append(msg, 1, allLoops)
	if g.Messages.Release(msg); tag != (Added{}) || g.Bytes() != 0 {
		t.Errorf("the result is %v, and %d bytes are logged", tag, g.Bytes())
	}
}

func TestBusyNamesLeaveTheLogOfAQuietOne(t *testing.T) {
	forBothKinds(t, 1, func(t *testing.T, w *world) {
		const feeds, limit = 20, 40_000
		g := w.gateways[0]
		g.set("log.size_max", limit/2) // a node in a fleet has twice as much
		g.set("groups.max", feeds)
		start := g.start()
		for n := range 5000 {
			feed := fmt.Sprint("feed", n%feeds)
			g.Open(feed)
			g.addTo([]byte(feed), n, uint64(1+n))
			if n%1000 == 999 {
				g.add(1 + n/1000)
			}
			if g.Bytes() > limit {
				t.Fatalf("the logs have %d bytes", g.Bytes())
			}
		}
		if got, ok := g.resume(start); !ok || !slices.Equal(got, []int{1, 2, 3, 4, 5}) || g.Bytes() < limit*9/10 {
			t.Errorf("the quiet group replays %v, %t, and all logs have %d bytes", got, ok, g.Bytes())
		}
	})
}

func TestSearchCopiesAnotherLogIfTheChosenOneEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		holders, searcher := w.gateways[:2], w.gateways[2]
		for _, g := range holders {
			g.Open("room").Search(nil, func() {})
			w.settle()
		}
		var first *Position
		for _, g := range holders {
			_, first = g.add(1)
			g.add(2)
		}
		searcher.Open("room").Search(first, func() {})
		w.step() // both holders respond
		w.step() // the searcher asks the first one for its messages
		w.gateways = w.gateways[1:]
		w.settle()
		if _, ok := searcher.Open("room").Find(*first); !ok {
			t.Error("the position is unknown, although the second holder has it")
		}
	})
}
