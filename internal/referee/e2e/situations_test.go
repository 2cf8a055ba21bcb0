//go:build e2e

package e2e

import (
	"fmt"
	"math"
	random "math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// situation is what a seed generates.
type situation struct {
	name string
	load workload
	// begin starts the change, and returns the users whom it concerns.
	begin func(w *world) []*phone
	// lossless says that the change only delays messages, so the clients can tell their delay.
	lossless bool
	// invisible says that the clients' records do not show the harm, which all of the returned users have.
	invisible bool
}

// fault is one thing that can happen to some users. set turns it on or off for one of them.
type fault struct {
	name      string
	set       func(w *world, p *phone, on bool)
	prepare   func(w *world, victims []*phone) // may be nil
	wholeNode bool                             // it cannot be limited to some users of a node
	sticky    bool                             // it cannot come in bursts
	stored    bool
	lossless  bool
	invisible bool
}

func faults() []fault {
	var marked sync.Map // the users whose messages the back end spoils or floods
	mark := func(_ *world, p *phone, on bool) { marked.Store(p, on) }
	isMarked := func(p *phone) bool { on, _ := marked.Load(p); return on == true }
	reconnectWith := func(field func(*habits) *bool) func(*world, *phone, bool) {
		return func(_ *world, p *phone, on bool) {
			p.set(func(h *habits) { *field(h) = on })
			if on {
				p.drop(false)
			}
		}
	}
	return []fault{
		{name: "cannot log in", set: reconnectWith(func(h *habits) *bool { return &h.wrongKey })},
		{name: "cannot reach a node", set: reconnectWith(func(h *habits) *bool { return &h.cutOff }), sticky: true},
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
			p.hangUp()
		}, prepare: func(w *world, victims []*phone) { w.setOnNodesOf(victims, "replay.ttl", "0s") }},
		{name: "get group messages late", wholeNode: true, sticky: true, lossless: true, set: func(*world, *phone, bool) {}, prepare: func(w *world, victims []*phone) {
			w.setOnNodesOf(victims, "broadcast.rate_max", "5")
		}},
		{name: "read slowly", lossless: true, sticky: true, set: func(_ *world, p *phone, _ bool) { p.set(func(h *habits) { h.readPause = 4 * time.Second }) }},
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

func generateWorkload(r *random.Rand) workload {
	users := 120 + 20*r.IntN(5)
	return workload{nodes: 1, users: users, smallApp: 10, roomSize: 10, rate: 0.15 * float64(users), roomRate: 0.03 * float64(users), life: 5 * time.Minute}
}

// generateIncident draws who is affected, what happens, and how.
func generateIncident(seed uint64) situation {
	r := random.New(random.NewPCG(seed, 1))
	load, all := generateWorkload(r), faults()
	f := all[seed%uint64(len(all))]
	scopes := []string{"everyone", "one node", "one application", "one network", "one client version"}
	if f.wholeNode {
		scopes = scopes[:2]
	}
	ways := []string{"at once", "slowly", "with an unrelated change", "in bursts"}
	if f.sticky {
		ways = ways[:3]
	}
	scope, way, share := scopes[r.IntN(len(scopes))], ways[r.IntN(len(ways))], 0.02*math.Pow(50, r.Float64())
	if scope == "one node" {
		load.nodes = 2
	}
	if f.stored {
		load.stored = 0.5
	}
	count := max(3, int(math.Round(share*float64(load.users-load.smallApp))))
	order := r.Perm(load.users - load.smallApp)
	isVictim := map[string]func(p *phone) bool{
		"everyone":           func(*phone) bool { return true },
		"one node":           func(p *phone) bool { return p.index%2 == 1 },
		"one application":    func(p *phone) bool { return p.app == "chat" },
		"one network":        func(p *phone) bool { return p.index < count },
		"one client version": func(p *phone) bool { return p.app == "shop" && order[p.index] < count },
	}[scope]
	if scope == "one network" || scope == "one client version" {
		scope += fmt.Sprintf(" with %d users", count)
	}
	return situation{name: fmt.Sprintf("%s: %s, %s", scope, f.name, way), load: load, lossless: f.lossless && way != "in bursts", invisible: f.invisible,
		begin: func(w *world) []*phone {
			victims := slices.DeleteFunc(slices.Clone(w.phones), func(p *phone) bool { return !isVictim(p) })
			f.start(w, victims, way)
			return victims
		}}
}

func (f *fault) start(w *world, victims []*phone, way string) {
	if way == "with an unrelated change" {
		w.ctl("knob", "set", "log.level", "warn")
	}
	if f.prepare != nil {
		f.prepare(w, victims)
	}
	setAll := func(on bool, within time.Duration) {
		for _, p := range victims {
			f.set(w, p, on)
			pause(w.ctx, within/time.Duration(len(victims)))
		}
	}
	go func() { // until the test ends
		if way == "slowly" {
			setAll(true, 15*time.Second)
			return
		}
		setAll(true, 0)
		for on := false; way == "in bursts" && pause(w.ctx, 7*time.Second); on = !on {
			setAll(on, 0)
		}
	}()
}

// generateHarmless draws a situation in which every user is served.
func generateHarmless(seed uint64) situation {
	r := random.New(random.NewPCG(seed, 2))
	load := generateWorkload(r)
	some := func(w *world, within time.Duration, change func(*phone)) {
		phones := w.phones[:int((0.2+0.6*r.Float64())*float64(w.users))]
		go func() { // until the test ends
			for _, p := range phones {
				change(p)
				pause(w.ctx, within/time.Duration(len(phones)))
			}
		}()
	}
	all := []struct {
		name  string
		nodes int
		begin func(w *world)
	}{
		{"the traffic triples", 1, func(w *world) { w.repeat(2*w.rate, func() { w.sendToUser(w.phones[random.IntN(w.users)]) }) }},
		{"a lull", 1, func(w *world) { w.silent.Store(true) }},
		{"users leave", 1, func(w *world) {
			some(w, 30*time.Second, func(p *phone) { p.set(func(h *habits) { h.gone = true }); p.hangUp() })
		}},
		{"pages reload", 1, func(w *world) { some(w, 3*time.Second, (*phone).hangUp) }},
		{"phones sleep", 1, func(w *world) {
			some(w, 30*time.Second, func(p *phone) {
				p.set(func(h *habits) { h.life, h.away = 30*time.Second, 15*time.Second })
				p.drop(true)
			})
		}},
		{"a scanner", 1, func(w *world) { w.repeat(10, w.scan) }},
		{"a campaign to offline users", 1, func(w *world) {
			w.repeat(40, func() { w.send(nil, pushdapi.Send{User: fmt.Sprint("shop:offline", random.Int())}, nil, 100) })
		}},
		{"a drain", 2, func(w *world) {
			w.fleet[1].closed.Store(true)
			if _, err := w.fleet[1].api.Drain(w.ctx, pushdapi.DrainOrder{Rate: 20}); err != nil {
				w.t.Error(err)
			}
		}},
		{"a harmless setting", 2, func(w *world) { w.ctl("knob", "set", "queue.messages_max", "512") }},
		{"two broken clients", 1, func(w *world) {
			for _, p := range w.phones[:2] {
				p.set(func(h *habits) { h.wrongKey = true })
				p.drop(false)
			}
		}},
	}
	one := all[seed%uint64(len(all))]
	load.nodes = one.nodes
	return situation{name: one.name, load: load, begin: func(w *world) []*phone { one.begin(w); return nil }}
}

// scan sends an invalid request from an address that no user has.
func (w *world) scan() {
	from := &net.TCPAddr{IP: net.IPv4(127, 9, 0, byte(1+random.IntN(200)))}
	socket, err := (&net.Dialer{LocalAddr: from}).DialContext(w.ctx, "tcp", w.fleet[0].clients)
	if err != nil {
		return
	}
	defer socket.Close()
	fmt.Fprint(socket, "GET /admin HTTP/1.1\r\nHost: x\r\n\r\n")
	_, _ = socket.Read(make([]byte, 512))
}
