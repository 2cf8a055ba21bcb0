package httpconn

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

func TestRequestsAreTimedFromTheirFirstByte(t *testing.T) {
	const head = "POST /v1/send HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n"
	f := func(want string, handling time.Duration, first, rest string) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			server := New(&http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(handling) })}, func(string) bool { return true })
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
			if got != want {
				t.Errorf("%q, then %q: got %q, want %q", first, rest, got, want)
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
