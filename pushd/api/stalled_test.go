package api

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/pushfleet/pushfleet/pushd/api/httpconn"
)

func TestBodyWithoutMemoryIsBusy(t *testing.T) {
	w, mux := httptest.NewRecorder(), http.NewServeMux()
	newRig(t).api.Handle(mux)
	mux.ServeHTTP(w, httptest.NewRequest("POST", "/v1/send", iotest.ErrReader(httpconn.ErrBusy)))
	if w.Code != http.StatusTooManyRequests || w.Header().Get("Retry-After") != "1" || !strings.Contains(w.Body.String(), `"busy"`) {
		t.Errorf("%d %v %s", w.Code, w.Header(), w.Body)
	}
}

func TestStalledBodyIsTheCallersFault(t *testing.T) {
	r := newRig(t)
	r.withJobs()
	r.call("POST", "/v1/jobs", `{"id":"j","users":["a"],"data":1,"rate":1}`)
	for _, route := range []string{"POST /v1/send", "POST /v1/broadcast", "POST /v1/jobs", "PATCH /v1/jobs/j"} {
		method, path, _ := strings.Cut(route, " ")
		w, mux := httptest.NewRecorder(), http.NewServeMux()
		r.api.Handle(mux)
		mux.ServeHTTP(w, httptest.NewRequest(method, path, iotest.ErrReader(os.ErrDeadlineExceeded)))
		if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), "bad_body") {
			t.Errorf("%s: %d %s", route, w.Code, w.Body)
		}
	}
}
