package api

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pushfleet/pushfleet/pushd/api/httpconn"
)

// Each response takes a second, because the loop reports no outcome, and the connection has minutes of such work.
func TestPipelinedFloodIsRefused(t *testing.T) {
	f := func(target, body string) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			const requests = 2000 // more than a burst that is always served
			r := newRig(t, "publish.wait", "1s")
			r.FakeLoops.Hold = true
			mux := http.NewServeMux()
			r.api.Handle(mux)
			server := httpconn.New(&http.Server{Handler: mux}, func(string) bool { return true })
			defer server.Shutdown(t.Context())
			ours, theirs := net.Pipe()
			defer ours.Close()
			request := fmt.Sprintf("POST %s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", target, len(body), body)
			server.Take(theirs, []byte(strings.Repeat(request, requests)))
			statuses := map[int]int{}
			for in, n := bufio.NewReader(ours), 0; n < requests; n++ {
				resp, err := http.ReadResponse(in, nil)
				if err != nil {
					t.Fatal(err)
				}
				text, _ := io.ReadAll(resp.Body)
				if statuses[resp.StatusCode]++; resp.StatusCode != http.StatusOK && (resp.Header.Get("Retry-After") == "" || !strings.Contains(string(text), `"busy"`)) {
					t.Fatalf("%s: %+v %s", target, resp, text)
				}
			}
			if served := statuses[http.StatusOK]; served == 0 || served > requests/2 || served != len(r.FakeLoops.Seen()) {
				t.Errorf("%s: statuses %v, and %d messages were published", target, statuses, len(r.FakeLoops.Seen()))
			}
		})
	}
	f("/v1/send?wait=1s", toBob)
	f("/v1/publish", toBob)
}
