//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"testing"
)

// startTLS runs a node that speaks TLS itself; ca is what its clients trust.
func startTLS(t *testing.T, flags ...string) (n *process, ca, addr string) {
	t.Helper()
	ca, pair := certificate(t, shortDir(t))
	n = startPushd(t, append([]string{"--listen-tls", "127.0.0.1:0", "--tls-cert", pair, "--tls-key", pair}, flags...)...)
	return n, ca, n.client[1]
}

func TestTLSWithCurl(t *testing.T) {
	t.Parallel()
	n, ca, addr := startTLS(t)
	for i, version := range [][]string{{"--tls-max", "1.2"}, {"--tlsv1.3"}} {
		f := func(user, query string, header ...string) <-chan string {
			args := append(append([]string{"--cacert", ca}, version...), header...)
			return curl(t, append(args, fmt.Sprintf("https://%s/connect?user=%s%d%s", addr, user, i, query))...)
		}
		stream := f("stream", "")
		line(t, stream, `{"type":"hello"`)
		pushNumbers(t, n.API, fmt.Sprint("stream", i), 1, 20, false)
		for want := 1; want <= 20; want++ {
			if got := frameNumber(t, []byte(`{"seq":`+line(t, stream, `{"seq":`))); got != want {
				t.Fatalf("%s: got %d, want %d", version, got, want)
			}
		}
		events := f("events", "", "-H", "Accept: text/event-stream")
		line(t, events, "event: hello")
		kickAll(t, n.API, fmt.Sprint("events", i), 1)
		line(t, events, "event: close")
		poll := f("poll", "&poll=1", "-w", "exit %{exitcode} %{errormsg}\\n")
		line(t, poll, `{"type":"hello"`)
		wantLine(t, poll, "exit ", "0 ") // it was told that nothing follows
	}
}

// TestTLSWithOpenSSL asks on one connection after the other with a session that
// the first was given.
func TestTLSWithOpenSSL(t *testing.T) {
	t.Parallel()
	_, ca, addr := startTLS(t)
	session := shortDir(t) + "/session"
	f := func(want string, args ...string) {
		t.Helper()
		cmd := exec.Command(tool(t, "openssl"), append([]string{"s_client", "-connect", addr, "-CAfile", ca, "-verify_return_error", "-ign_eof"}, args...)...)
		in, err := cmd.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		cmd.Stdout, cmd.Stderr = &out, &out
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		fmt.Fprint(in, "GET /connect?user=a&poll=1 HTTP/1.1\r\nHost: push.test\r\nConnection: close\r\n\r\n")
		err = cmd.Wait()
		for _, part := range []string{want, `{"type":"hello"`, "closed"} {
			if !strings.Contains(out.String(), part) {
				t.Errorf("%s: %v, without %q:\n%s", args, err, part, &out)
			}
		}
		_ = in.(io.Closer).Close()
	}
	for _, version := range []string{"-tls1_2", "-tls1_3"} {
		f("New, TLSv1.", version, "-alpn", "http/1.1", "-sess_out", session)
		f("Reused, TLSv1.", version, "-sess_in", session)
	}
	f("ALPN protocol: http/1.1", "-alpn", "h2,http/1.1")
}
