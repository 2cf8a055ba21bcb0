package publish

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

func TestResultHasTheSeqOfAStoredMessage(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"line":1,"delivered":0,"stored":1,"seq":1797864196843}`+"\n")
	}))
	defer node.Close()
	r, err := New([]string{node.URL}, Options{}).Send(t.Context(), Message{User: "ann", Class: "stored"})
	if err != nil || r.Seq != 1797864196843 {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestRetryOfAStoredMessageCountsAsStored(t *testing.T) {
	f := func(response string, want int, users ...string) {
		t.Helper()
		var attempts atomic.Int32
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if attempts.Add(1) > 1 { // the first response is lost
				io.WriteString(w, `{"line":1,`+response+"}\n")
			}
		}))
		defer node.Close()
		r, err := New([]string{node.URL}, Options{}).Send(t.Context(), Message{Users: users, Class: "stored"})
		if err != nil || r.Stored != want || r.Delivered != 0 || r.Dropped != nil {
			t.Errorf("%s: %+v, %v", response, r, err)
		}
	}
	f(`"seq":7,"dropped":{"duplicate":1}`, 1, "a")
	f(`"dropped":{"duplicate":3}`, 3, "a", "b", "c")
	f(`"stored":2,"dropped":{"duplicate":1}`, 3, "a", "b", "c")
}

func TestMessageThatWasNotStoredIsAnError(t *testing.T) {
	f := func(class, response string, want bool) {
		t.Helper()
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			io.WriteString(w, `{"line":1,`+response+"}\n")
		}))
		defer node.Close()
		r, err := New([]string{node.URL}, Options{}).Send(t.Context(), Message{User: "ann", Class: class})
		if (err != nil) != want || r.NotStored != want {
			t.Errorf("%s, %s: %+v, %v", class, response, r, err)
		}
	}
	f("stored", `"code":"no_inbox","error":"no store"`, true)
	f("stored", `"stored":1,"seq":7`, false)
	f("stored", `"dropped":{"duplicate":1}`, false)
	f("", `"delivered":1`, false)
}

func TestFlushReportsAFailureWithoutACallback(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"line":1,"code":"no_inbox","error":"no store"}`+"\n")
	}))
	defer node.Close()
	p := New([]string{node.URL}, Options{})
	if err := p.Queue(t.Context(), Message{User: "ann", Class: "stored"}, nil); err != nil {
		t.Fatal(err)
	}
	if first, second := p.Flush(t.Context()), p.Flush(t.Context()); first == nil || second != nil {
		t.Errorf("Flush returned %v and then %v, want the error once", first, second)
	}
}
