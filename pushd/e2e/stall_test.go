//go:build e2e

package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/meter/stall"
)

// The kernel measures the age of the input, so the stall takes real time.
func TestRequestsThatOutlastALongStallAreNotPublished(t *testing.T) {
	t.Parallel()
	tokens := filepath.Join(t.TempDir(), "tokens")
	err := os.WriteFile(tokens, keeperapi.FormatTokens([]keeperapi.Token{{Name: "shop", Hash: keeperapi.HashToken("shop"), Role: keeperapi.RolePublish}}), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	n := startPushd(t, "--auth", "none", "--api-on-client-port", "--api-tokens-file", tokens)
	const head = " HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer shop\r\nContent-Type: application/json\r\n"
	const message = `{"user":"u","data":1}`
	send := func(padding int) string {
		return fmt.Sprintf("POST /v1/send%sContent-Length: %d\r\n\r\n%s%s", head, len(message)+padding, message, strings.Repeat(" ", padding))
	}
	line := fmt.Sprintf("%x\r\n%s\n\r\n", len(message)+1, message)
	var published uint64
	dial := func(addr, text string) net.Conn {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		_ = c.SetDeadline(time.Now().Add(stall.Long + 2*patience))
		go io.WriteString(c, text) // a large request does not fit into the socket
		return c
	}
	accepted := func(c net.Conn) net.Conn {
		t.Helper()
		if r, err := http.ReadResponse(bufio.NewReader(c), nil); err != nil || r.StatusCode != http.StatusOK {
			t.Fatalf("%s: %v, %v; want 200", c.RemoteAddr(), r, err)
		}
		published++
		return c
	}
	listeners := []string{n.private, n.client[0]}
	later := map[net.Conn]string{}
	var trickling []net.Conn
	for _, addr := range listeners {
		later[accepted(dial(addr, send(0)))] = send(0)
		later[accepted(dial(addr, send(0)))] = send(500_000)
		later[accepted(dial(addr, "POST /v1/publish?live=1"+head+"Transfer-Encoding: chunked\r\n\r\n"+line))] = strings.Repeat(line, 20_000)
		trickling = append(trickling, accepted(dial(addr, send(0))))
	}
	eventually(t, "the first messages are published", func() bool { return stats(t, n).Totals.Published == published })

	n.signal(syscall.SIGSTOP)
	defer n.signal(syscall.SIGCONT)
	var status syscall.WaitStatus
	if _, err := syscall.Wait4(n.Cmd.Process.Pid, &status, syscall.WUNTRACED, nil); err != nil {
		t.Fatal(err)
	}
	var stale, recent []net.Conn
	for c, text := range later {
		go io.WriteString(c, text)
		stale = append(stale, c)
	}
	for _, addr := range listeners {
		stale = append(stale, dial(addr, send(0)), dial(addr, send(500_000)))
	}
	for range 2 {
		for _, c := range trickling {
			io.WriteString(c, send(0))
		}
		<-time.After(stall.Long/2 + 2*time.Second)
	}
	stale = append(stale, trickling...)
	for _, addr := range listeners {
		recent = append(recent, dial(addr, send(0)))
	}
	n.signal(syscall.SIGCONT)

	for _, c := range recent {
		accepted(c)
	}
	for _, c := range stale {
		if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a connection to %s has stayed open", c.RemoteAddr())
		}
	}
	if got := stats(t, n).Totals.Published; got != published {
		t.Errorf("%d messages were published, want %d", got, published)
	}
}
