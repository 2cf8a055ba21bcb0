//go:build long

// Package drills causes incidents and harmless situations on real nodes, and records what the nodes count. The tests of
// package impact replay the recordings. Run "make record-drills" after a change to the counts.
package drills

import (
	"cmp"
	"compress/gzip"
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/impact"
)

// The steps before a drill begins, until it ends, and in all. TestDrills in package impact has the same values.
const beginStep, endStep, lastStep = 14, 26, 38

var folder = flag.String("drills.into", "", "the folder for the recordings; by default they are discarded")

// A drill changes the world, and returns the function that undoes the change.
type drill struct {
	nodes int
	begin func(w *world) (undo func())
}

func nothing() {}

func drills() map[string]drill {
	return map[string]drill{
		"wrong-key": {3, func(w *world) func() {
			return w.change(30, func(p *habits) { p.wrongKey, p.cut = true, true })
		}},
		"balancer-refuses": {3, func(w *world) func() {
			return w.change(40, func(p *habits) { p.absent, p.cut = true, true })
		}},
		"frozen-clients": {1, func(w *world) func() { return w.change(30, func(p *habits) { p.frozen = true }) }},
		"forbidden-group": {1, func(w *world) func() {
			return w.change(20, func(p *habits) { p.query, p.cut = "&subscribe=staff", true })
		}},
		"denied-addresses": {1, func(w *world) func() { return w.knob("conns.deny", "127.1.0.0/28", "none") }},
		"node-full":        {1, func(w *world) func() { return w.knob("conns.max", "20", "1000") }},
		"no-replay": {1, func(w *world) func() {
			w.change(phones, func(p *habits) { p.life = 20 * time.Second })
			return w.knob("replay.ttl", "0s", "1m")
		}},
		"kick-loop": {1, func(w *world) func() {
			return w.repeat(400*time.Millisecond, func(i int) { _, _ = w.nodes[0].API.KickUser(w.ctx, fmt.Sprint("u", i%10)) })
		}},
		"wrong-names":  {3, func(w *world) func() { return w.publish(func(m *pushdapi.Send) { m.User = "x" + m.User }) }},
		"repeated-ids": {1, func(w *world) func() { return w.publish(func(m *pushdapi.Send) { m.ID = "same" }) }},
		"too-large": {1, func(w *world) func() {
			return w.publish(func(m *pushdapi.Send) { m.Data = fmt.Appendf(nil, `"%070000d"`, 0) })
		}},
		"crawling-publishes": {1, func(w *world) func() {
			return w.repeat(300*time.Millisecond, func(int) {
				w.request(w.nodes[0].PrivateAddr(), "127.0.0.1", "POST /v1/send HTTP/1.1\r\nHost: localhost\r\nContent-Length: 30\r\n\r\n{", 2*time.Second)
			})
		}},

		"steady": {3, func(*world) func() { return nothing }},
		"broadcast": {1, func(w *world) func() {
			_, _ = w.nodes[0].API.Broadcast(w.ctx, pushdapi.Send{Data: []byte("1")})
			return nothing
		}},
		"lull":        {1, func(w *world) func() { return w.publish(func(m *pushdapi.Send) { m.User = "" }) }},
		"users-leave": {1, func(w *world) func() { return w.change(40, func(p *habits) { p.absent, p.leave = true, true }) }},
		"load-test-ends": {1, func(w *world) func() {
			w.change(phones, func(p *habits) { p.absent, p.cut = true, true })
			w.publish(func(m *pushdapi.Send) { m.User = "" })
			return nothing
		}},
		"phones-sleep": {1, func(w *world) func() {
			return w.change(40, func(p *habits) { p.life, p.away = 30*time.Second, 25*time.Second })
		}},
		"two-bad-clients": {3, func(w *world) func() {
			return w.change(2, func(p *habits) { p.wrongKey, p.cut = true, true })
		}},
		"scanner": {1, func(w *world) func() {
			return w.repeat(100*time.Millisecond, func(i int) {
				w.request(w.nodes[0].Client(), fmt.Sprint("127.9.0.", 1+i%200), "GET /admin HTTP/1.1\r\nHost: x\r\n\r\n", 100*time.Millisecond)
			})
		}},
		"forged-tokens": {1, func(w *world) func() {
			return w.repeat(100*time.Millisecond, func(i int) {
				w.request(w.nodes[0].Client(), "127.9.0.1", "GET /connect?token="+w.token(fmt.Sprint("bot", i), true)+" HTTP/1.1\r\nHost: x\r\n\r\n", 100*time.Millisecond)
			})
		}},
		"campaign": {1, func(w *world) func() {
			return w.repeat(100*time.Millisecond, func(i int) {
				m := pushdapi.Send{Data: []byte("1")}
				for k := range 20 {
					m.Users = append(m.Users, fmt.Sprint("offline", i, "-", k))
				}
				_, _ = w.nodes[0].API.Send(w.ctx, m)
			})
		}},
		"drain": {3, func(w *world) func() {
			_, _ = w.nodes[1].API.Drain(w.ctx, pushdapi.DrainOrder{Rate: 100})
			return nothing
		}},
	}
}

// TestRecord runs all drills side by side, which takes about three minutes.
func TestRecord(t *testing.T) {
	var all sync.WaitGroup
	for name, d := range drills() {
		all.Go(func() { t.Run(name, func(t *testing.T) { record(t, name, d) }) })
	}
	all.Wait()
}

// record writes a line for each step, with the readings of all nodes cut to that step.
func record(t *testing.T, name string, d drill) {
	w := newWorld(t, d.nodes)
	file, err := os.Create(filepath.Join(cmp.Or(*folder, t.TempDir()), name+".jsonl.gz"))
	w.must(err)
	defer file.Close()
	compressed := gzip.NewWriter(file)
	undo := nothing
	for step := -3; step < lastStep; step++ {
		<-time.After(time.Until(time.Now().Truncate(impact.Step).Add(impact.Step)))
		switch step + 1 { // the step that begins now is read in the next iteration
		case beginStep:
			undo = d.begin(w)
		case endStep:
			undo()
		}
		<-time.After(2 * time.Second)
		var readings []impact.Reading
		for _, n := range w.nodes {
			r := impact.ReadingOf(n.Stats())
			for i := range r.Series {
				r.Series[i].Counts = r.Series[i].Counts[len(r.Series[i].Counts)-1:]
			}
			readings = append(readings, r)
		}
		if step >= 0 {
			w.must(json.NewEncoder(compressed).Encode(readings))
		}
	}
	w.must(compressed.Close())
}

// request sends some text from an address, and closes the connection after a time.
func (w *world) request(to, from, text string, wait time.Duration) {
	socket, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).DialContext(w.ctx, "tcp", to)
	if err != nil {
		return
	}
	fmt.Fprint(socket, text)
	time.AfterFunc(wait, func() { socket.Close() })
}
