package forward

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// The model is a store, forwarders that read it at their own pace, and gateways. Its network loses
// requests and frames, and its forwarders crash. Names that begin with "g" are groups, and no
// gateway ever has a receiver for "nobody".
type model struct {
	t          *testing.T
	rand       *rand.Rand
	faults     bool
	messages   []string // the receiver of each; the sequence number is the index plus one
	records    []Record // likewise
	forwarders []*modelForwarder
	gateways   []*modelGateway
	frames     map[string][][]byte // under way, by address
	sessions   int
	forwarded  int // messages that only a frame has delivered
}

var modelNames = []string{"u1", "u2", "u3", "u4", "g1", "g2", "g3", "nobody"}

func isGroup(name string) bool { return strings.HasPrefix(name, "g") }

func (m *model) chance(percent int) bool { return m.rand.IntN(100) < percent }
func (m *model) fails(percent int) bool  { return m.faults && m.chance(percent) }

// newestMessage returns the last message to a name up to a position.
func (m *model) newestMessage(name string, upto uint64) uint64 {
	for upto > 0 && m.messages[upto-1] != name {
		upto--
	}
	return upto
}

func (m *model) follows(user string, upto uint64) (groups []string, seq uint64) {
	for seq = upto; seq > 0; seq-- {
		if r := m.records[seq-1]; r.User == user {
			return r.Groups, seq
		}
	}
	return nil, 0
}

type modelRequest struct {
	address string
	body    []byte
}

type modelForwarder struct {
	*Forwarder
	m        *model
	at       Position
	requests []modelRequest
}

func (f *modelForwarder) Position() (Position, bool) { return f.at, true }

func (f *modelForwarder) Follows(user string) []string {
	groups, _ := f.m.follows(user, f.at.Follows)
	return groups
}

func (f *modelForwarder) Activity(group Key) Activity {
	name := modelNames[slices.IndexFunc(modelNames, func(name string) bool { return KeyOf(isGroup(name), []byte(name)) == group })]
	return Activity{Group: group, Seq: f.m.newestMessage(name, f.at.Messages)}
}

func (f *modelForwarder) Send(address string, frame []byte) error {
	if strings.Contains(string(frame), "nobody") {
		f.m.t.Fatalf("a frame for a name without a receiver: %q", frame)
	}
	if !f.m.fails(1) {
		f.m.frames[address] = append(f.m.frames[address], slices.Clone(frame))
	}
	return nil
}

func (f *modelForwarder) step() {
	m := f.m
	if f.at.Messages < uint64(len(m.messages)) && m.chance(60) {
		to := m.messages[f.at.Messages]
		f.Message(f.at.Messages+1, &Message{Group: isGroup(to), To: []byte(to)})
		f.at.Messages++
	}
	if f.at.Follows < uint64(len(m.records)) && m.chance(40) {
		f.Record(f.at.Follows+1, &m.records[f.at.Follows])
		f.at.Follows++
	}
	for len(f.requests) > 0 && m.chance(70) {
		r := f.requests[0]
		f.requests = f.requests[1:]
		f.Request(r.address, r.body)
	}
}

// modelReceiver is a name with a connection on a gateway.
type modelReceiver struct {
	covered bool
	has     uint64 // all messages up to here were read from the store or delivered
	looking bool   // its follows are not known
	version uint64
	follows []string
}

type modelGateway struct {
	m         *model
	name      string
	names     *Names
	session   *Session
	address   string
	forwarder *modelForwarder
	live      bool
	at        Position
	accepted  uint64
	blind     uint64         // the gateway may not have seen a message up to here
	activity  map[Key]uint64 // the newest message that it knows of
	receivers map[string]*modelReceiver
}

func (g *modelGateway) CatchUp(at Position) error {
	if g.m.fails(10) {
		return errors.New("behind")
	}
	for g.at.Messages < at.Messages || g.at.Follows < at.Follows {
		g.tail()
	}
	g.interrupt()
	return nil
}

func (g *modelGateway) SetLive(live bool) {
	if g.live = live; !live {
		g.blind = max(g.at.Messages, g.accepted)
	}
}

func (g *modelGateway) Accept(f *Frame) {
	g.accepted = max(g.accepted, f.At.Messages)
	for _, a := range f.Activity {
		g.activity[a.Group] = max(g.activity[a.Group], a.Seq)
	}
	if f.Message != nil {
		k := KeyOf(f.Message.Group, f.Message.To)
		g.activity[k] = max(g.activity[k], f.At.Messages)
	}
}

func (g *modelGateway) Deliver(f *Frame) {
	g.interrupt()
	if f.Message != nil && f.At.Messages > g.at.Messages {
		g.m.forwarded++
		g.deliver(string(f.Message.To), f.At.Messages)
	}
	for _, r := range f.Records {
		g.apply(r, f.At.Follows)
	}
	g.at = Position{Messages: max(g.at.Messages, f.At.Messages), Follows: f.At.Follows}
}

// interrupt does what other goroutines may do while Receive holds no lock.
func (g *modelGateway) interrupt() {
	if g.m.chance(20) {
		g.churn()
	}
	if g.m.fails(1) {
		_ = g.session.End(errors.New("interrupted"))
	}
}

func (g *modelGateway) deliver(to string, seq uint64) {
	r := g.receivers[to]
	if r == nil || !r.covered || seq <= r.has {
		return
	}
	if before := g.m.newestMessage(to, seq-1); before > r.has {
		g.m.t.Fatalf("%s delivers message %d to %s without message %d", g.name, seq, to, before)
	}
	r.has = seq
}

func (g *modelGateway) apply(record Record, seq uint64) {
	r := g.receivers[record.User]
	if r == nil {
		return
	}
	if r.looking = r.looking && record.StoredAt != 0; seq >= r.version {
		r.version, r.follows = seq, record.Groups
	}
}

// tail reads the next message and record from the store.
func (g *modelGateway) tail() {
	if m := g.m; g.at.Messages < uint64(len(m.messages)) {
		to := m.messages[g.at.Messages]
		g.at.Messages++
		k := KeyOf(isGroup(to), []byte(to))
		g.activity[k] = max(g.activity[k], g.at.Messages)
		g.deliver(to, g.at.Messages)
	}
	if m := g.m; g.at.Follows < uint64(len(m.records)) {
		g.at.Follows++
		g.apply(m.records[g.at.Follows-1], g.at.Follows)
	}
}

// churn connects or disconnects a name. A new receiver reads the store once it is covered.
func (g *modelGateway) churn() {
	name := modelNames[g.m.rand.IntN(len(modelNames)-1)]
	group := isGroup(name)
	id := g.names.ID(group, []byte(name))
	if g.receivers[name] != nil {
		if g.m.chance(30) {
			delete(g.receivers, name)
			[]func(ID){g.names.Release, g.names.Remove}[g.m.rand.IntN(2)](id)
		}
		return
	}
	r := &modelReceiver{}
	g.receivers[name] = r
	g.names.Hold(group, []byte(name))
	covered := func() {
		if g.receivers[name] != r {
			return
		}
		r.covered, r.has = true, max(g.at.Messages, g.accepted)
		if newest := g.m.newestMessage(name, r.has); group && newest > max(g.blind, g.activity[KeyOf(true, []byte(name))]) {
			g.m.t.Fatalf("%s takes %s for silent, and would not read message %d", g.name, name, newest)
		}
	}
	if !g.names.Await([]ID{id}, covered) {
		covered()
	}
	if !group {
		g.lookUp(name, r)
	}
}

func (g *modelGateway) lookUp(user string, r *modelReceiver) {
	if r.looking = true; !g.names.Lookup(user) {
		groups, seq := g.m.follows(user, uint64(len(g.m.records)))
		g.apply(Record{User: user, Groups: groups}, seq)
	}
}

func (g *modelGateway) step() {
	m := g.m
	if g.session == nil {
		m.sessions++
		g.address, g.forwarder = fmt.Sprint(m.sessions), m.forwarders[m.rand.IntN(len(m.forwarders))]
		g.session = g.names.Open(g.name, g)
	}
	for !g.live && m.chance(50) {
		g.tail()
	}
	for len(m.frames[g.address]) > 0 && m.chance(70) {
		frame := m.frames[g.address][0]
		m.frames[g.address] = m.frames[g.address][1:]
		g.session.Receive(frame)
	}
	requests, _ := g.session.Requests()
	for _, r := range requests {
		if !m.fails(1) {
			g.forwarder.requests = append(g.forwarder.requests, modelRequest{g.address, r})
		}
	}
	select {
	case <-g.session.Done():
		g.session = nil
		for _, name := range modelNames {
			if r := g.receivers[name]; r != nil && r.looking {
				g.lookUp(name, r)
			}
		}
	default:
	}
	g.verify()
}

// verify requires that the gateway's position has passed nothing that a receiver lacks.
func (g *modelGateway) verify() {
	for name, r := range g.receivers {
		if newest := g.m.newestMessage(name, g.at.Messages); r.covered && newest > r.has {
			g.m.t.Fatalf("%s is at %d, but %s lacks message %d", g.name, g.at.Messages, name, newest)
		}
		if _, newest := g.m.follows(name, g.at.Follows); r.covered && !r.looking && newest > r.version {
			g.m.t.Fatalf("%s is at record %d, but %s lacks record %d", g.name, g.at.Follows, name, newest)
		}
	}
}

func (m *model) step(round int) {
	for _, f := range m.forwarders {
		if f.step(); round%40 == 0 {
			f.Tick()
		}
		if m.fails(1) && m.chance(20) {
			f.Forwarder, f.requests = NewForwarder(f), nil
		}
	}
	for _, g := range m.gateways {
		if g.step(); g.session != nil && round%10 == 0 {
			g.session.Check()
		}
		if g.session != nil && round%40 == 0 {
			g.names.Tick()
			g.session.Tick()
		}
	}
}

func runModel(t *testing.T, seed uint64) *model {
	m := &model{t: t, rand: rand.New(rand.NewPCG(seed, 0)), faults: true, frames: map[string][][]byte{}}
	for i := range 3 {
		f := &modelForwarder{m: m}
		f.Forwarder = NewForwarder(f)
		m.forwarders = append(m.forwarders, f)
		m.gateways = append(m.gateways, &modelGateway{m: m, name: fmt.Sprint("gateway", i), names: NewNames(), activity: map[Key]uint64{}, receivers: map[string]*modelReceiver{}})
	}
	for round := range 1000 {
		name := modelNames[m.rand.IntN(len(modelNames))]
		if m.chance(50) {
			m.messages = append(m.messages, name)
		} else if !isGroup(name) && m.chance(60) {
			m.records = append(m.records, Record{User: name, Groups: []string{fmt.Sprint(round)}, StoredAt: 1})
		}
		if m.chance(50) {
			m.gateways[m.rand.IntN(len(m.gateways))].churn()
		}
		m.step(round)
	}
	m.faults = false
	for round := range 600 {
		m.step(round)
	}
	return m
}

// Whatever is lost and whichever forwarder takes over, a receiver gets all its messages in order and
// the newest follows. Once the faults end, every gateway is fed again and no key is left behind.
func TestModel(t *testing.T) {
	sessions, forwarded := 0, 0
	for seed := range uint64(100) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := runModel(t, seed)
			sessions, forwarded = sessions+m.sessions, forwarded+m.forwarded
			for _, g := range m.gateways {
				if end := (Position{Messages: uint64(len(m.messages)), Follows: uint64(len(m.records))}); !g.live || g.at != end {
					t.Errorf("%s is at %+v of %+v, live: %v", g.name, g.at, end, g.live)
				}
				_ = g.session.End(errors.New("the test is over"))
				for name, r := range g.receivers {
					if want, _ := m.follows(name, g.at.Follows); !r.covered || !r.looking && !slices.Equal(r.follows, want) {
						t.Errorf("%s on %s: %+v, want follows %q", name, g.name, r, want)
					}
				}
			}
			for _, f := range m.forwarders {
				for range abandonedTicks + 1 {
					f.Tick()
				}
				if len(f.first)+len(f.others)+len(f.byAddress)+f.entries+f.stale != 0 {
					t.Errorf("a forwarder without gateways keeps %v and %v", f.first, f.others)
				}
			}
		})
	}
	if sessions < 2000 || forwarded < 10_000 {
		t.Errorf("only %d sessions and %d forwarded messages: the model does not reach what it is to test", sessions, forwarded)
	}
}
