package position_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
)

// eventSource keeps only the ID of the last event, and always connects with the same URL.
type eventSource struct {
	*sessiontest.Client
	rig       *sessiontest.Rig
	query, id string
}

func (e *eventSource) connect() {
	e.Client = e.rig.Stream(e.query+"&lastEventId="+e.id, "text/event-stream")
	e.id = cmp.Or(e.Hello.Str("sse-id"), e.id)
}

func (e *eventSource) disconnect() {
	e.Conn.Close()
	e.rig.Eventually("the client has left", func() bool { return len(e.rig.Node.Router.Sessions("ann")) == 0 })
}

// next returns the data of the next message, or "gap".
func (e *eventSource) next() string {
	for {
		f := e.Read()
		e.id = cmp.Or(f.Str("sse-id"), e.id)
		if f["type"] == nil || f["type"] == "gap" {
			return cmp.Or(f.Str("type"), fmt.Sprint(f["data"]))
		}
	}
}

func (e *eventSource) expect(want ...string) {
	e.T.Helper()
	for _, w := range want {
		if got := e.next(); got != w {
			e.T.Fatalf("got %s, want %s of %q", got, w, want)
		}
	}
}

func TestEventSourceResumesItsGroupsFromAnyFrame(t *testing.T) {
	t.Parallel()
	groups := []string{"", "team", "staff", "room", "hall"}
	for seed := range uint64(5) {
		random := rand.New(rand.NewPCG(seed, 1))
		r := sessiontest.New(t, "queue.messages_max", "64")
		e := &eventSource{rig: r, query: "user=ann&group=team&group=staff&subscribe=room&subscribe=hall"}
		e.connect()
		var groupOf []string
		last, received := map[string]int{}, 0
		receive := func(upTo int) {
			for ; received < upTo; received++ {
				var number int
				if _, err := fmt.Sscan(e.next(), &number); err != nil || number <= last[groupOf[number-1]] {
					t.Fatalf("seed %d: a gap, or message %d after %v", seed, number, last)
				}
				last[groupOf[number-1]] = number
			}
		}
		for range 10 {
			e.disconnect()
			for range random.IntN(60) {
				groupOf = append(groupOf, groups[random.IntN(len(groups))])
				r.SendLogged(groupOf[len(groupOf)-1], len(groupOf))
			}
			e.connect()
			receive(received + random.IntN(1+len(groupOf)-received))
		}
		receive(len(groupOf))
	}
}

func TestEventSourceGetsOneGapForMessagesThatAreGone(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t, "replay.group_messages_max", "2")
	e := &eventSource{rig: r, query: "user=ann&group=team&subscribe=room"}
	e.connect()
	e.disconnect()
	for number := range 3 {
		r.SendLogged("team", 1+number)
	}
	before := e.id
	for range 2 { // the first gap is lost
		e.id = before
		e.connect()
		e.expect("gap")
		r.SendLogged("room", 4)
		e.expect("4")
		e.disconnect()
	}
	r.SendLogged("", 5)
	e.connect()
	e.expect("5")
}

func TestEventSourceIgnoresTheOutdatedPositionInItsURL(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t)
	start := r.WS("user=bob&subscribe=room").ExpectType("position").Str("gpos")
	r.SendLogged("room", 1)
	e := &eventSource{rig: r, query: "user=ann&subscribe=room@" + start}
	e.connect()
	e.expect("1")
	e.disconnect()
	r.SendLogged("room", 2)
	e.connect()
	e.expect("2")
}

func TestSumGivesNoMessageOfAGroupThatTheClientHasLost(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t)
	e := &eventSource{rig: r, query: "user=ann&group=team&group=staff"}
	e.connect()
	e.disconnect()
	r.SendLogged("staff", 1)
	e.query = "user=ann&group=team"
	e.connect()
	e.expect("gap")
	r.SendLogged("team", 2)
	e.expect("2")
}

// The first request has no positions, so the sum covers its subscriptions.
func TestClientThatTakesOverThePositionsOfItsSubscriptions(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t)
	c := r.WS("user=ann&resume=1&group=team&subscribe=room")
	position := c.ExpectType("position").Str("gpos")
	c.Conn.Close()
	r.SendLogged("team", 1)
	e := &eventSource{Client: r.WS("user=ann&resume=1&group=team&subscribe=room@" + position + "&last=" + c.Hello.Str("pos"))}
	e.expect("1")
}

func TestPollWithOnePositionMissesNoGroupMessage(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t)
	p := &positionPoller{Raw: r.Raw()}
	p.expect(1)
	r.SendLogged("team", 1)
	r.SendLogged("", 2)
	p.expect(300, "1", "2")
}

func TestErasedUserGetsNoGroupMessageFromBeforeTheErasure(t *testing.T) {
	t.Parallel()
	r := sessiontest.New(t)
	c := r.WS("user=ann&subscribe=room")
	position := c.ExpectType("position").Str("gpos")
	c.Conn.Close()
	r.SendLogged("room", 1)
	if err := r.Node.Router.Revocations.Give(new(revocation.Erasure("ann")), 0); err != nil {
		t.Fatal(err)
	}
	c = r.WS("user=ann&subscribe=room@" + position)
	c.ExpectType("gap")
	r.SendLogged("room", 2)
	c.ExpectData("2")
}
