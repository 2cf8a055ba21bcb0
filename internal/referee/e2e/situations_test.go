//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// situation is an incident that a seed generates.
type situation struct {
	fault
	load       workload
	scope, way string
}

func (s *situation) String() string { return fmt.Sprintf("%s: %s, %s", s.scope, s.name, s.way) }

// fault is one thing that can happen to some users. set turns it on or off for one of them.
type fault struct {
	name      string
	set       func(w *world, p *phone, on bool)
	prepare   func(w *world, victims []*phone) // may be nil
	wholeNode bool                             // it is a knob of a node, which set does not undo
	sticky    bool                             // it cannot come in bursts
	stored    bool
	lossless  bool // it only delays messages, so the clients can tell their delay
	invisible bool // the records do not show the harm, which is an overdue acknowledgement on a WebSocket
}

func faults() []fault {
	var marked sync.Map // the users whose messages the back end spoils or floods
	mark := func(_ *world, p *phone, on bool) { marked.Store(p, on) }
	isMarked := func(p *phone) bool { on, _ := marked.Load(p); return on == true }
	reconnectWith := func(field func(*habits) *bool) func(*world, *phone, bool) {
		return func(_ *world, p *phone, on bool) {
			p.set(func(h *habits) { *field(h) = on })
			p.drop()
		}
	}
	losePackets := func(share float64) func(*world, *phone, bool) {
		return func(_ *world, p *phone, on bool) {
			p.set(func(h *habits) { h.loss = map[bool]float64{true: share}[on] })
			if !on {
				p.drop()
			}
		}
	}
	return []fault{
		{name: "cannot log in", set: reconnectWith(func(h *habits) *bool { return &h.wrongKey })},
		{name: "are cut off", set: losePackets(1), sticky: true},
		{name: "lose most packets", set: losePackets(0.8), sticky: true},
		{name: "are behind a buffering proxy", set: reconnectWith(func(h *habits) *bool { return &h.buffered }), sticky: true},
		{name: "cannot subscribe", set: reconnectWith(func(h *habits) *bool { return &h.noRights }), sticky: true},
		{name: "are blocked", sticky: true, set: reconnectWith(func(h *habits) *bool { return &h.blocked }), prepare: func(w *world, _ []*phone) {
			for _, n := range w.fleet {
				w.setOn(n, "conns.deny", "127.2.0.0/16")
			}
		}},
		{name: "lose messages in full queues", set: mark, prepare: func(w *world, victims []*phone) {
			for _, n := range w.fleet {
				w.setOn(n, "queue.bytes_max", "1KiB")
			}
			w.edit.Store(new(func(to *phone, m *pushdapi.Send) {
				if to != nil && isMarked(to) {
					m.Data = slices.Concat(m.Data[:len(m.Data)-1], fmt.Appendf(nil, `,"more":"%02000d"}`, 0))
				}
			}))
		}},
		{name: "lose messages when they return", wholeNode: true, sticky: true, set: func(w *world, p *phone, _ bool) {
			p.set(func(h *habits) { h.life, h.away = 4*time.Second, 4*time.Second })
			p.leave(closing, 4*time.Second)
		}, prepare: func(w *world, victims []*phone) { w.setOnNodesOf(victims, "replay.ttl", "0s") }},
		{name: "get group messages late", wholeNode: true, sticky: true, lossless: true, set: func(*world, *phone, bool) {}, prepare: func(w *world, victims []*phone) {
			w.setOnNodesOf(victims, "broadcast.rate_max", "5")
		}},
		{name: "read slowly", lossless: true, sticky: true, set: func(_ *world, p *phone, on bool) {
			p.set(func(h *habits) { h.readPause = map[bool]time.Duration{true: 5 * time.Second}[on] })
		}},
		{name: "stop reading", lossless: true, set: func(_ *world, p *phone, on bool) { p.set(func(h *habits) { h.frozen = on }) }},
		{name: "do not acknowledge", stored: true, invisible: true, sticky: true, set: func(_ *world, p *phone, on bool) { p.set(func(h *habits) { h.noAcks = on }) }},
		{name: "have their messages refused", set: mark, prepare: func(w *world, _ []*phone) {
			w.edit.Store(new(func(to *phone, m *pushdapi.Send) {
				if to != nil && isMarked(to) {
					m.Data = fmt.Appendf(nil, `"%070000d"`, 0)
				}
			}))
		}},
		{name: "have their messages uploaded slowly", set: mark, prepare: func(w *world, _ []*phone) {
			w.edit.Store(new(func(to *phone, m *pushdapi.Send) {
				if to != nil && isMarked(to) {
					w.crawl(m)
				}
			}))
		}},
	}
}

func (w *world) setOnNodesOf(victims []*phone, knob, value string) {
	for _, n := range w.fleet {
		if slices.ContainsFunc(victims, func(p *phone) bool { return p.home == n }) {
			w.setOn(n, knob, value)
		}
	}
}

// crawl publishes a message with a request that takes 2 s to arrive, and removes its receiver.
func (w *world) crawl(m *pushdapi.Send) {
	body := fmt.Sprintf(`{"user":%q,"data":%s}`, m.User, m.Data)
	m.User = ""
	socket, err := net.Dial("unix", w.fleet[0].AdminSocket())
	if err != nil {
		return
	}
	defer socket.Close()
	fmt.Fprintf(socket, "POST /v1/send HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", len(body), body[:5])
	pause(w.ctx, 2*time.Second)
	fmt.Fprint(socket, body[5:])
	_, _ = socket.Read(make([]byte, 512))
}

func scopes() map[string]func(*phone) bool {
	return map[string]func(*phone) bool{
		"everyone":           func(*phone) bool { return true },
		"one node":           func(p *phone) bool { return p.index%2 == 1 },
		"one application":    func(p *phone) bool { return p.app == "chat" },
		"one carrier":        func(p *phone) bool { return p.network == firstCarrier },
		"one client version": func(p *phone) bool { return p.version == "app/1" },
		"event streams":      func(p *phone) bool { return p.transport == "sse" },
	}
}

// newIncident lets a fault hit the users of a scope at once.
func newIncident(seed uint64, scope, name string) situation {
	all, users := faults(), 240+20*int(seed%5)
	s := situation{fault: all[slices.IndexFunc(all, func(f fault) bool { return f.name == name })], scope: scope, way: "at once"}
	s.load = workload{seed: seed, nodes: 1, users: users, smallApp: 30, tinyApp: 5, roomSize: 10, rate: 0.1 * float64(users), roomRate: 0.02 * float64(users)}
	if scope == "one node" {
		s.load.nodes = 2
	}
	if s.stored {
		s.load.stored = 0.5
	}
	return s
}

// begin starts the incident, and returns the users whom it concerns. It lasts until the context ends.
func (s *situation) begin(ctx context.Context, w *world) (victims []*phone) {
	isVictim := scopes()[s.scope]
	victims = slices.DeleteFunc(slices.Clone(w.phones), func(p *phone) bool { return !isVictim(p) })
	if s.way == "with an unrelated change" {
		w.ctl("knob", "set", "log.level", "warn")
	}
	if s.prepare != nil {
		s.prepare(w, victims)
	}
	setAll := func(on bool) {
		for _, p := range victims {
			s.set(w, p, on)
			if s.way == "slowly" {
				pause(ctx, 15*time.Second/time.Duration(len(victims)))
			}
		}
	}
	go func() {
		setAll(true)
		for on := false; s.way == "in bursts" && pause(ctx, 7*time.Second); on = !on {
			setAll(on)
		}
		<-ctx.Done()
		setAll(false)
	}()
	return victims
}
