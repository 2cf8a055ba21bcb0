package api

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/pushd/broker"
)

// A publisher that asks for a result per line and does not read it holds up nobody else.
func TestUnreadResultHoldsNoSlot(t *testing.T) {
	f := func(line string) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, "publish.concurrency", "1")
			ours, theirs := net.Pipe()
			out, err := r.OpenStream(broker.Caller{}, false)
			if err != nil {
				t.Fatal(err)
			}
			defer out.Close()
			s := &stream{p: r.api, in: strings.NewReader(line + "\n"), out: out, buf: make([]byte, readSize), lineMax: 1 << 10, wait: time.Second}
			s.results = newResults(newStreamResponse(ours, true), out.Receipt, publishOptions{each: true, live: true})
			var running sync.WaitGroup
			running.Go(func() { s.run() })
			synctest.Wait()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if r.Hold(ctx) == nil { // takes all slots
				r.Release()
			} else {
				t.Errorf("%s: the stream holds a slot while it writes a result", line)
			}
			theirs.Close()
			running.Wait()
		})
	}
	f(`{"user":"bob","data":1}`)
	f(`not JSON`)
}

// A kick from another node must not count as done in a process that hands its connections over.
func TestChangeDuringAnUpgradeIsNotConfirmed(t *testing.T) {
	for _, upgraded := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			if err := r.Hold(t.Context()); err != nil {
				t.Fatal(err)
			}
			response := make(chan []byte)
			go func() { response <- r.api.Answer(t.Context(), "DELETE /v1/users/bob/sessions") }()
			if synctest.Wait(); upgraded {
				r.Leave()
			} else {
				r.Release()
			}
			if got := <-response; (got == nil) != upgraded {
				t.Errorf("upgraded: %t, response: %s", upgraded, got)
			}
		})
	}
}
