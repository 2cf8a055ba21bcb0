package routing

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/link"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// receivers is the gateway of plain receivers, which stay on their node and have no positions. They are cheap, and
// show every gap of the routing.
type receivers struct{ p *process }

func (receivers) ReadReplay(Ticket, []byte)      {}
func (receivers) SetLinks(map[string]*link.Link) {}
func (receivers) Tick()                          {}
func (receivers) Settle()                        {}
func (receivers) Drain(then func())              { then() }
func (receivers) Stop()                          {}

func (rs receivers) Deliver(t Ticket, messages []Message) {
	p := rs.p
	results := make([]message.Outcome, len(messages))
	for i, m := range messages {
		for _, r := range p.run.receivers {
			if r.name == m.To || m.To == 0 {
				r.got = append(r.got, arrival{int(binary.LittleEndian.Uint32(m.Body)), p.Now()})
				results[i] = message.Routed
			}
		}
	}
	p.c.clock.after(0, func() { p.do(func() { p.Delivered(t, results, &Counts{}, nil) }) })
}

func (rs receivers) Missed(names func(partition.Name) bool) {
	for _, r := range rs.p.run.receivers {
		if names(r.name) || names(0) {
			r.gaps = append(r.gaps, rs.p.Now())
		}
	}
}

func (p *process) connect(name partition.Name) {
	if slices.ContainsFunc(p.run.receivers, func(r *receiver) bool { return r.name == name }) {
		return
	}
	r := &receiver{run: p.run, name: name}
	p.run.receivers = append(p.run.receivers, r)
	greet := func(confirmed bool) {
		if confirmed {
			r.since = p.Now()
		}
	}
	p.Subscribe(name)
	p.Flush()
	if !p.Await([]partition.Name{name}, greet) {
		greet(true)
	}
}

const busyUsers, busyGroups = 8, 4

func (c *cluster) connectReceivers() {
	for _, m := range c.machines {
		if m.process == nil {
			continue
		}
		m.process.do(func() {
			m.process.connect(user(-1)) // gets no message
			for i := m.index; i < busyUsers; i += len(c.machines) {
				m.process.connect(c.name(false, i))
			}
			for i := range busyGroups {
				m.process.connect(c.name(true, i))
			}
		})
	}
}

// name has other owners with each seed.
func (c *cluster) name(group bool, i int) partition.Name {
	return partition.NameOf(group, fmt.Append(nil, c.script.seed, i))
}

// act connects a client or publishes, on any node.
func (c *cluster) act() {
	m := c.machines[c.rand.IntN(len(c.machines))]
	p := m.process
	if p == nil || p.leaving || c.has("stall", m) {
		return
	}
	newest := int(c.now() / time.Second) // one new user a second
	name := c.name(false, c.rand.IntN(busyUsers))
	switch n := c.rand.IntN(20); {
	case n < 2:
		p.do(func() { p.connect(c.name(false, newest)) })
		return
	case n < 8:
		name = c.name(false, newest-c.rand.IntN(5))
	case n < 14:
		name = c.name(true, c.rand.IntN(busyGroups))
	case n == 14 && c.script.seed%8 == 0: // the gap for a lost broadcast would hide other losses
		name = 0
	}
	if c.script.publishers == "all" || c.script.healthy(m) {
		p.do(func() { p.publish(name, 1+c.rand.IntN(2), numberAsBody) })
	}
}

func numberAsBody(number int) []byte { return binary.LittleEndian.AppendUint32(nil, uint32(number)) }
