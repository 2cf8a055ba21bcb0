package publish

import (
	"io"
	"net/http"
	"net/http/httptest"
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
	if r := (&message{again: true}).withEarlier(Result{Seq: 7, Dropped: map[string]int{"duplicate": 1}}); r.Stored != 1 || r.Delivered != 0 || r.Dropped != nil {
		t.Errorf("%+v", r)
	}
}

func TestResultSaysThatAMessageWasNotStored(t *testing.T) {
	f := func(class, response string, want bool) {
		t.Helper()
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			io.WriteString(w, `{"line":1,`+response+"}\n")
		}))
		defer node.Close()
		r, err := New([]string{node.URL}, Options{}).Send(t.Context(), Message{User: "ann", Class: class})
		if err != nil || r.NotStored != want {
			t.Errorf("%s, %s: %+v, %v", class, response, r, err)
		}
	}
	f("stored", `"delivered":1`, true)
	f("stored", `"absent":1`, true)
	f("stored", `"stored":1,"seq":7`, false)
	f("stored", `"dropped":{"duplicate":1}`, false)
	f("", `"delivered":1`, false)
}
