package client

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestReceipts(t *testing.T) {
	f := func(took, wait time.Duration, frame, want string) {
		t.Helper()
		handler := func(context.Context, Message) error {
			<-time.After(took)
			return nil
		}
		inWorld(t, Options{OnMessage: handler}, func(w *world) {
			l := w.line()
			l.hello("")
			l.say(frame)
			<-time.After(wait)
			synctest.Wait()
			l.mu.Lock()
			defer l.mu.Unlock()
			if got := strings.Join(l.receipts, " "); got != want {
				t.Errorf("a handler of %v: got %q after %v, want %q", took, got, wait, want)
			}
		})
	}
	const s = time.Second
	f(2*s, 20*s, `{"pos":"e-1","data":1}`, "")
	f(2*s, 26*s, `{"pos":"e-1","data":1}`, "[1,2000,2000]")
	f(2*s, 26*s, `{"group":"g","data":1}`, "[1,2000,2000]")
	f(8*s, 20*s, `{"pos":"e-1","data":1}`, "[0,0,3100] [0,0,6200] [1,8000,8000]")
}

func TestSampleGoesThroughReportURL(t *testing.T) {
	inWorld(t, Options{ReportURL: "https://shop.example/report"}, func(w *world) {
		l := w.line()
		l.hello(`,"sample":"a.b"`)
		w.mu.Lock()
		defer w.mu.Unlock()
		if got := strings.Join(w.reports, ""); l.query.Get("samples") != "1" || got != `https://shop.example/report {"sample":"a.b","stage":"open"}` {
			t.Errorf("asked %v, and reported %s", l.query, got)
		}
	})
}

func TestClientSaysHowLongItHasTriedAndEndsItsReport(t *testing.T) {
	inWorld(t, Options{OnError: func(error) {}}, func(w *world) {
		first := w.line()
		w.mu.Lock()
		w.refuse = func() (int, string) { return 403, "" }
		w.mu.Unlock()
		first.close(0, "")
		<-time.After(20 * time.Second)
		w.mu.Lock()
		w.refuse = nil
		w.mu.Unlock()
		for w.line() == first {
			<-time.After(time.Second)
		}
		l := w.line()
		l.hello("")
		if waited, _ := time.ParseDuration(l.query.Get("waited") + "ms"); waited < 19*time.Second || strings.Join(l.commands(), "") != `{"type":"ping"}` {
			t.Errorf("asked %v", l.query)
		}
	})
}
