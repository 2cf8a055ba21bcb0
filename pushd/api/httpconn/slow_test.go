package httpconn

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

func TestRequestsAreTimedFromTheirFirstByte(t *testing.T) {
	const head = "POST /v1/send HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n"
	f := func(want string, handling time.Duration, first, rest string) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			var upload time.Duration
			handler := func(w http.ResponseWriter, _ *http.Request) {
				upload += UploadTime(w)
				time.Sleep(handling)
			}
			server := New(&http.Server{Handler: http.HandlerFunc(handler)}, func(string) bool { return true })
			defer server.Shutdown(t.Context())
			reasons := make(chan string, 8)
			server.OnSlow = func(_ net.Addr, reason string) { reasons <- reason }
			caller, socket := net.Pipe()
			server.start(socket, nil, nil)
			go io.Copy(io.Discard, caller)
			fmt.Fprint(caller, first)
			time.Sleep(2 * time.Second)
			if rest != "" {
				fmt.Fprint(caller, rest)
			}
			time.Sleep(2 * time.Second)
			caller.Close()
			synctest.Wait()
			got := ""
			for len(reasons) > 0 {
				got += <-reasons
			}
			if got != want || upload != map[string]time.Duration{SlowUpload: 2 * time.Second}[want] {
				t.Errorf("%q, then %q: got %q after an upload of %s, want %q", first, rest, got, upload, want)
			}
		})
	}
	f("", time.Second, head+"{}", head+"{}")
	f(SlowUpload, 0, head+"{", "}")
	f(SlowUpload, 0, "P", head[1:]+"{}")
	f(SlowAbandoned, 0, head+"{", "")
	f("", 0, "POST /v1/se", "") // a scanner
	f(SlowResponse, 3*time.Second, head+"{}", "")
}

func TestCongestionIsTimeInQueues(t *testing.T) {
	f := func(rtt, shortest time.Duration, want bool) {
		t.Helper()
		if got := congested(&unix.TCPInfo{Rtt: uint32(rtt.Microseconds()), Min_rtt: uint32(shortest.Microseconds())}); got != want {
			t.Errorf("round trips of %v, at best %v: congested is %v", rtt, shortest, got)
		}
	}
	f(200*time.Millisecond, 50*time.Microsecond, false) // delayed acknowledgements
	f(650*time.Millisecond, 600*time.Millisecond, false)
	f(400*time.Millisecond, 50*time.Microsecond, true)
	f(1200*time.Millisecond, 1100*time.Millisecond, true)
}
