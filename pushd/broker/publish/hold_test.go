package publish

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// closedStore is a store that is configured and takes no writes, as while it opens.
type closedStore struct{ Inbox }

func (closedStore) Keeps() bool             { return true }
func (closedStore) Write(*store.Write) bool { return false }
func (closedStore) Patience() time.Duration { return time.Minute }

// While requests overlap, some batch always waits for room. Hold must succeed all the same.
func TestHoldUnderSteadyBackpressure(t *testing.T) {
	f := func(class string) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, "publish.concurrency", "1")
			r.Inbox = closedStore{}
			r.loops.let(0)
			var senders sync.WaitGroup
			for i := range 100 {
				senders.Go(func() {
					time.Sleep(time.Duration(i) * 100 * time.Millisecond)
					b := r.newBatch()
					if err := ParseSend([]byte(`{"user":"bob","data":1,"class":"`+class+`"}`), &b.send); err != nil {
						t.Error(err)
					}
					r.acquire()
					defer r.release()
					b.begin(nil)
					b.add(&b.send)
					b.post(time.Second)
				})
			}
			time.Sleep(time.Second)
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			if err := r.Hold(ctx); err != nil {
				t.Errorf("class %s: %v", class, err)
			} else {
				r.Release()
			}
			r.Drain()
			senders.Wait()
		})
	}
	f("normal")
	f("stored")
}

func TestFailedHoldResumesPublishers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, "publish.concurrency", "2")
		r.acquire()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if r.Hold(ctx) == nil {
			t.Fatal("Hold succeeded while a batch was under way")
		}
		r.release()
		if status, body := r.call(http.MethodPost, "/v1/send", `{"user":"bob","data":1}`); status != http.StatusOK {
			t.Errorf("%d %s", status, body)
		}
	})
}

// A publisher that asks for a result per line and does not read it holds up nobody else.
func TestUnreadResultHoldsNoSlot(t *testing.T) {
	f := func(line string) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, "publish.concurrency", "1")
			ours, theirs := net.Pipe()
			receipt := r.Receipts.Open()
			defer receipt.Close()
			s := &stream{p: r.Publisher, in: strings.NewReader(line + "\n"), batch: r.newBatch(), results: newResults(ours, receipt), lineMax: 1 << 10, wait: time.Second}
			s.results.each = true
			var running sync.WaitGroup
			running.Go(func() { s.run() })
			synctest.Wait()
			if len(r.slots) != 0 {
				t.Errorf("%s: the stream holds a slot while it writes a result", line)
			}
			theirs.Close()
			running.Wait()
		})
	}
	f(`{"user":"bob","data":1}`)
	f(`not JSON`)
}
