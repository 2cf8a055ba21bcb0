package publish

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func serve(t *testing.T, status int, body string) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		io.WriteString(w, body+"\n")
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func TestWrongURLs(t *testing.T) {
	good := serve(t, 200, `{"line":1,"dropped":{"duplicate":1}}`)
	wrongPort := serve(t, 404, `{"code":"not_found","error":"no such route"}`)
	wrongPath := serve(t, 405, `{"code":"method","error":"use GET"}`)
	noToken := serve(t, 401, `{"code":"token","error":"a token is needed"}`)
	f := func(want string, urls ...string) {
		t.Helper()
		p := New(urls, Options{})
		for range 2 {
			result, err := p.Send(t.Context(), Message{User: "ann"})
			got := ""
			if e, ok := errors.AsType[*Error](err); ok {
				got = e.Code
			}
			// A wrong URL has not published the message, so a duplicate is the caller's own.
			if got != want || want == "" && result.Dropped["duplicate"] != 1 {
				t.Errorf("%q: %+v, %v; want the code %q", urls, result, err, want)
			}
		}
	}
	f("", wrongPort, good)
	f("", wrongPath, "127.0.0.1:7401", "localhost:7401", good)
	f("not_found", wrongPort)
	f("not_found", wrongPath, wrongPort)
	f("token", noToken, good)
	f("unreachable", "127.0.0.1:7401")
	f("unreachable")
}
