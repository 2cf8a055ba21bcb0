package events

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// picky answers 500 to requests that contain a text.
type picky struct {
	backEnd
	refuses atomic.Value // string
}

func (p *picky) RoundTrip(q *http.Request) (*http.Response, error) {
	body, _ := io.ReadAll(q.Body)
	if bytes.Contains(body, []byte(p.refuses.Load().(string))) {
		return status(500)
	}
	q.Body = io.NopCloser(bytes.NewReader(body))
	return p.backEnd.RoundTrip(q)
}

func TestRefusedEventsDoNotHoldUpOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &picky{}
		b.refuses.Store("poison")
		f := newFeed(t, b, "")
		f.Start()
		up(t, f, "1")
		for range 20 {
			up(t, f, `["poison"]`)
		}
		f.Acked("bob", 7)
		up(t, f, `"a,b"`)
		time.Sleep(5 * time.Second)
		synctest.Wait()
		want(t, b.told(), `1 node.started, 2 up ann1, 23 ack bob, 24 up ann"a,b"`)
		if s := f.Stats(); s.Events != 20 || s.Dropped[DropRefused] != 0 {
			t.Errorf("the refused events do not wait: %+v", s)
		}
		time.Sleep(16 * time.Minute)
		if s := f.Stats(); s.Events != 0 || s.Bytes != 0 || s.Dropped[DropRefused] != 20 || s.Sent != 4 {
			t.Errorf("after events.retry_max: %+v", s)
		}
		f.Leave()
	})
}

// A back end whose database is down accepts empty requests only. Nothing may be lost, and
// most events keep their place.
func TestBackEndThatRefusesAllEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &picky{}
		b.refuses.Store(`"seq"`)
		f := newFeed(t, b, "")
		f.Start()
		for i := range 50 {
			f.Acked(fmt.Sprint("user-", i), 1)
		}
		time.Sleep(10 * time.Minute)
		b.refuses.Store("nothing")
		time.Sleep(2 * time.Minute)
		f.Leave()
		if len(b.got) != 51 {
			t.Fatalf("%d events of 51: %s", len(b.got), b.told())
		}
		for i, e := range b.got[suspectsMax+1:] {
			if e.Seq != uint64(i+suspectsMax+2) {
				t.Fatalf("out of order: %s", b.told())
			}
		}
	})
}

func TestEventsSetAsideAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &picky{}
		b.refuses.Store("poison")
		f := newFeed(t, b, "64KiB")
		f.Start()
		for range 100 {
			up(t, f, `"poison`+strings.Repeat("x", 2000)+`"`)
			time.Sleep(time.Second)
		}
		if s := f.Stats(); s.Bytes > 16<<10 || s.Dropped[DropRefused]+uint64(s.Events) != 100 {
			t.Errorf("%+v", s)
		}
		f.Leave()
	})
}

// Only a new connection looks the name of the back end up again.
func TestRetryUsesNewConnection(t *testing.T) {
	var first atomic.Value
	taken := make(chan bool, 1)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if first.CompareAndSwap(nil, q.RemoteAddr) {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		taken <- first.Load() != q.RemoteAddr
	}))
	defer s.Close()
	f := newFeed(t, nil, "")
	f.URL = s.URL
	f.Start()
	defer f.Leave()
	if !<-taken {
		t.Error("the retry came over the connection that had failed")
	}
}
