package api

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// failingStore refuses the messages to "refused", never confirms those to "silent", and stores all others.
type failingStore struct {
	broker.Inbox
	broker      *broker.Broker
	unconfirmed chan uint32 // tickets
}

func (failingStore) Keeps() bool             { return true }
func (failingStore) Patience() time.Duration { return 0 }

func (s failingStore) Write(w *store.Write) bool {
	switch string(w.To) {
	case "silent":
		s.unconfirmed <- w.Ticket
	case "refused":
		s.broker.Stored(w.Ticket, store.WriteResult{Err: store.ErrUnavailable})
	default:
		s.broker.Stored(w.Ticket, store.WriteResult{Seq: 7})
	}
	return true
}

func TestSuccessMeansStored(t *testing.T) {
	t.Parallel()
	r := newRig(t, "publish.wait", "0s")
	base := "http://" + serveDirect(t, r.mux)
	check := func(path string, body io.Reader, status int, want string) {
		t.Helper()
		resp, err := http.Post(base+path, "application/json", body)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if got, _ := io.ReadAll(resp.Body); resp.StatusCode != status || !strings.Contains(string(got), want) {
			t.Errorf("%s: got %d %s, want %d %s", path, resp.StatusCode, got, status, want)
		}
	}
	f := func(path, target string, status int, want string) {
		t.Helper()
		body := `{` + target + `"class":"stored","id":"1","data":1}`
		check(path, strings.NewReader(body), status, want)
		check(path, io.MultiReader(strings.NewReader(body)), status, want) // chunked
	}
	f("/v1/send", `"users":["ann","bob"],`, 404, `"dropped":{"store":2},"code":"no_inbox"`)
	f("/v1/publish", `"user":"bob",`, 400, `"code":"no_inbox"`)
	f("/v1/publish?results=each", `"user":"bob",`, 200, `"code":"no_inbox"`)

	r = newRig(t, "publish.wait", "0s")
	unconfirmed := make(chan uint32, 16)
	r.Broker.Inbox = failingStore{broker: r.Broker, unconfirmed: unconfirmed}
	base = "http://" + serveDirect(t, r.mux)
	f("/v1/broadcast", ``, 400, `"code":"bad_target"`)
	for _, path := range []string{"/v1/send", "/v1/publish"} {
		f(path, `"users":["ann","bob"],`, 200, `"stored":2`)
		f(path, `"users":["ann","refused"],`, 503, `"stored":1,"seq":7,"dropped":{"store":1},"code":"store"`)
		f(path, `"groups":["news","refused"],`, 503, `"stored":1,"seq":7,"dropped":{"store":1},"code":"store"`)
		f(path, `"users":["ann","silent"],`, 503, `"stored":1,"seq":7,"pending":1,"code":"store"`)
	}
	f("/v1/publish?results=each", `"user":"refused",`, 200, `"id":"1","delivered":0,"dropped":{"store":1},"error":`)
	f("/v1/publish?results=refused", `"user":"refused",`, 200, `"code":"store"`)
	for len(unconfirmed) > 0 {
		r.Stored(<-unconfirmed, store.WriteResult{Err: store.ErrUnavailable})
	}
	until(t, "the requests have ended", func() bool { return r.Receipts.Opened() == 0 })
	if seen := r.FakeLoops.Seen(); len(seen) > 0 {
		t.Errorf("messages reached clients without the store: %q", seen)
	}
}
