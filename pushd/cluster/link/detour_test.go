package link

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func meshConfig(peer string, mesh *Mesh) Config {
	return Config{Peer: peer, Mesh: mesh, Lost: func(time.Duration) {}, Up: func() {},
		Send: func([]byte) error { return nil }, Take: func(uint32, Records) bool { return true },
		Silence: func() time.Duration { return usualSilence }, Bytes: func() int64 { return 1 << 20 }}
}

// Sending to a connection that is cut blocks once its buffers are full.
func TestDetourAroundABlockedConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cut atomic.Bool
		var taken atomic.Int64
		healed := make(chan struct{})
		links := map[string]map[string]*Link{"a": {}, "b": {}, "c": {}}
		var all []*Link
		for from := range links {
			mesh := &Mesh{}
			for to := range links {
				c := meshConfig(to, mesh)
				c.Send = func(frame []byte) error {
					if from+to == "ab" && cut.Load() {
						<-healed
					}
					return links[to][from].Receive(slices.Clone(frame))
				}
				c.Take = func(_ uint32, records Records) bool {
					for r, ok := records.Next(); ok; r, ok = records.Next() {
						if want := taken.Add(1) - 1; int64(r[0]) != want {
							t.Errorf("record %d, want %d", r[0], want)
						}
					}
					return true
				}
				if to != from {
					links[from][to] = New(c)
					all = append(all, links[from][to])
				}
			}
			mesh.Set(links[from])
		}
		for _, l := range all {
			l.Start()
			defer l.Close(t.Context(), false)
		}
		l, sent := links["a"]["b"], int64(0)
		f := func(via string) {
			t.Helper()
			for range 60 {
				_ = l.Put([]byte{byte(sent)})
				sent++
				time.Sleep(100 * time.Millisecond)
			}
			if s := l.Stats(); s.Via != via || s.Lost > 0 || taken.Load() != sent {
				t.Errorf("%d of %d records, %+v; want the path %q", taken.Load(), sent, s, via)
			}
		}
		f("")
		cut.Store(true)
		f("c")
		close(healed)
		f("")
	})
}

func FuzzEnvelope(f *testing.F) {
	f.Add([]byte{legToThird, 0, 0, 1, 0, 'b', 1})
	f.Add([]byte{legFromThird, 0, 0, 1, 0, 'b', 1})
	f.Add([]byte{legFromThird, 0, 0, 9, 0, 'x'})
	f.Fuzz(func(_ *testing.T, b []byte) {
		mesh := &Mesh{}
		first, second := NewStepped(meshConfig("a", mesh), 1, time.Now), NewStepped(meshConfig("b", mesh), 3, time.Now)
		mesh.Set(map[string]*Link{"a": first.Link, "b": second.Link})
		_ = first.Receive(append([]byte{kindEnvelope}, b...))
		second.Step()
	})
}
