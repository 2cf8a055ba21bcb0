package forward

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/system/codec"
)

// pair is a gateway and a forwarder with a network that loses nothing.
type pair struct {
	forwarder *Forwarder
	names     *Names
	session   *Session
	frames    [][]byte
	live      bool
	records   []Record
}

func (p *pair) Position() (Position, bool)  { return Position{}, true }
func (p *pair) Activity(group Key) Activity { return Activity{Group: group} }
func (p *pair) CatchUp(Position) error      { return nil }
func (p *pair) SetLive(live bool)           { p.live = live }
func (p *pair) Accept(*Frame)               {}
func (p *pair) Deliver(f *Frame)            { p.records = append(p.records, f.Records...) }

func (p *pair) Follows(user string) []string { return []string{user + strings.Repeat("x", 200)} }

func (p *pair) Send(_ string, frame []byte) error {
	p.frames = append(p.frames, slices.Clone(frame))
	return nil
}

// exchange runs until both sides have nothing to say, and returns the size of the largest packet.
func (p *pair) exchange() (largest int) {
	for {
		requests, _ := p.session.Requests()
		for _, r := range requests {
			largest = max(largest, len(r))
			p.forwarder.Request("address", r)
		}
		frames := p.frames
		if p.frames = nil; len(frames) == 0 {
			return largest
		}
		for _, f := range frames {
			largest = max(largest, len(f))
			p.session.Receive(f)
		}
	}
}

func newPair(users ...string) *pair {
	p := &pair{names: NewNames()}
	for _, user := range users {
		p.names.Hold(false, []byte(user))
	}
	p.forwarder, p.session = NewForwarder(p), p.names.Open("gateway", p)
	p.exchange()
	return p
}

func TestManyNamesTravelInSmallPackets(t *testing.T) {
	p := newPair()
	const users = 5000
	for i := range users {
		user := fmt.Sprint("user", i)
		p.names.Hold(false, []byte(user))
		p.names.Lookup(user)
	}
	if largest := p.exchange(); largest > chunkBytes+300 || len(p.records) != users || !p.live {
		t.Errorf("%d records in packets of up to %d bytes, live: %v", len(p.records), largest, p.live)
	}
}

func TestNameExpiresAfterItsLastReceiver(t *testing.T) {
	p := newPair("held", "held", "released")
	p.names.Release(p.names.ID(false, []byte("held")))
	p.names.Release(p.names.ID(false, []byte("released")))
	p.names.Lease(false, []byte("held"))
	p.names.Lease(false, []byte("leased"))
	for tick := range lingerTicks + 1 {
		p.exchange()
		for user, want := range map[string]bool{"held": true, "released": tick < lingerTicks, "leased": tick < lingerTicks} {
			if _, with := p.forwarder.Gateways(user); (len(with) == 1) != want {
				t.Errorf("after %d ticks, %s is on %q", tick, user, with)
			}
		}
		p.names.Tick()
	}
}

func TestOnlyAGatewayThatTakesNothingIsDropped(t *testing.T) {
	for _, takes := range []bool{true, false} {
		p := newPair("u")
		for seq := range uint64(windowBytes>>20 + 2) {
			if p.forwarder.Message(seq+1, &Message{To: []byte("u"), Data: make([]byte, 1<<20)}); takes {
				p.exchange()
			}
		}
		if all, _ := p.forwarder.Gateways(""); (len(all) == 1) != takes {
			t.Errorf("takes frames: %v, gateways: %q", takes, all)
		}
	}
}

func TestSilentForwarderEndsTheSession(t *testing.T) {
	for want, step := range map[error]func(*Session){errOverdue: (*Session).Check, errSilent: (*Session).Tick} {
		p, covered := newPair(), false
		p.names.Hold(true, []byte("g"))
		p.names.Await([]ID{p.names.ID(true, []byte("g"))}, func() { covered = !p.live })
		for range 4 {
			step(p.session)
		}
		if err := p.session.End(errors.New("it goes on")); !errors.Is(err, want) || !covered {
			t.Errorf("the session ends with %q, want %q; covered by the gateway's own reading: %v", err, want, covered)
		}
	}
}

func FuzzFrame(f *testing.F) {
	head := codec.AppendUints(nil, version, 4, 4, 9, 9, 9)
	f.Add((&Message{To: []byte("u"), Data: []byte("1")}).append(slices.Clone(head)))
	f.Add(Activity{Seq: 1}.append((&Record{User: "u", Groups: []string{"g"}}).append(slices.Clone(head))))
	f.Fuzz(func(t *testing.T, frame []byte) {
		p := newPair("u")
		if p.session.Receive(frame); p.live {
			if _, err := parseFrame(frame); err != nil {
				t.Errorf("the session survives %v", err)
			}
		}
	})
}

func FuzzRequest(f *testing.F) {
	f.Add(codec.AppendBytes(append(appendKey(append(codec.AppendUints(nil, version, 6, 0), opAdd), 7), opLookup), "u"))
	f.Fuzz(func(t *testing.T, request []byte) {
		p := newPair("u")
		if p.forwarder.Request("address", request); len(p.frames) == 0 {
			t.Error("a request is neither confirmed nor refused")
		}
	})
}
