package publish

import (
	"io"
	"net/http"
	"strings"
	"syscall"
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

// hosts is a transport that responds with the result of each host, and refuses the other hosts.
type hosts struct {
	results map[string]string
	asked   string
}

func (h *hosts) RoundTrip(r *http.Request) (*http.Response, error) {
	h.asked += r.URL.Host
	result, ok := h.results[r.URL.Host]
	if !ok {
		return nil, syscall.ECONNREFUSED
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(`{"line":1,` + result + "}\n"))}, nil
}

func TestPublisherLeavesOnlyANodeThatIsCutOff(t *testing.T) {
	f := func(nodes string, results map[string]string, wantAsked string, delivered, unreachable int) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			var urls []string
			for _, node := range nodes {
				urls = append(urls, "http://"+string(node))
			}
			transport := &hosts{results: results}
			p := New(urls, Options{Transport: transport})
			got, err := p.Send(t.Context(), Message{Group: "news"})
			_, second := p.Send(t.Context(), Message{Group: "news"})
			if err != nil || second != nil || transport.asked != wantAsked || got.Delivered != delivered || got.Dropped["unreachable"] != unreachable {
				t.Errorf("%v: asked %s, and got %+v, %v, %v", results, transport.asked, got, err, second)
			}
		})
	}
	const partial, cutOff = `"delivered":6,"dropped":{"unreachable":1}`, `"delivered":6,"dropped":{"unreachable":1},"isolated":true`
	f("abc", map[string]string{"a": partial}, "aa", 6, 1) // a third node has failed
	f("abc", map[string]string{"a": cutOff, "b": `"delivered":12,"dropped":{"duplicate":1}`}, "abb", 18, 0)
	f("abc", map[string]string{"a": cutOff, "b": `"delivered":12,"dropped":{"unreachable":1}`}, "abb", 18, 1)
	f("a", map[string]string{"a": cutOff}, "aa", 6, 1)
	f("abc", map[string]string{"a": `"dropped":{"unreachable":1},"isolated":true`}, "abcaa", 0, 1) // the last survivor
	f("ab", map[string]string{"a": `"delivered":3,"dropped":{"draining":1}`, "b": `"delivered":1,"dropped":{"duplicate":2}`}, "abb", 4, 0)
}
