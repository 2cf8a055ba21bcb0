package publish

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
)

type response struct {
	status int
	body   string
}

// script is a transport that gives its responses in turn.
type script []response

func (s *script) RoundTrip(*http.Request) (*http.Response, error) {
	next := (*s)[0]
	*s = (*s)[1:]
	return &http.Response{StatusCode: next.status, Body: io.NopCloser(strings.NewReader(next.body + "\n"))}, nil
}

func TestWhichResponsesAreRetried(t *testing.T) {
	f := func(class string, first response, wantStored int64) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			p := New([]string{"http://node"}, Options{Transport: &script{first, {200, `{"line":1,"stored":1}`}}})
			if got, err := p.Send(t.Context(), Message{User: "ann", Class: class}); err != nil || int64(got.Stored) != wantStored {
				t.Errorf("%s after %v: %+v, %v", class, first, got, err)
			}
		})
	}
	f("stored", response{200, `{"line":1,"pending":1}`}, 1)
	f("normal", response{200, `{"line":1,"pending":1}`}, 0)
	f("stored", response{404, `{"code":"FST_ERR_NOT_FOUND","error":"Not Found"}`}, 1)
}

func TestUnreachableIsTriedAtOneOtherNode(t *testing.T) {
	cutOff, delivered := response{200, `{"line":1,"dropped":{"unreachable":1}}`}, response{200, `{"line":1,"delivered":1}`}
	f := func(nodes []string, responses script, wantDelivered bool) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			got, err := New(nodes, Options{Transport: &responses}).Send(t.Context(), Message{User: "ann"})
			if err != nil || (got.Delivered == 1) != wantDelivered || len(responses) > 0 {
				t.Errorf("%v: got %+v, %v, with %d responses left", nodes, got, err, len(responses))
			}
		})
	}
	f([]string{"http://a", "http://b"}, script{cutOff, delivered}, true)
	f([]string{"http://a", "http://b"}, script{cutOff, cutOff}, false)
	f([]string{"http://a"}, script{cutOff}, false)
}
