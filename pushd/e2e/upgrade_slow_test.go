//go:build e2e

package e2e

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// TestUpgradeSlowClient has clients read nothing while the node changes: the frame or
// record of TLS that a socket has taken in part, what is sealed behind it and what is
// not go on where they were.
func TestUpgradeSlowClient(t *testing.T) {
	t.Parallel()
	_, pair := certificate(t, shortDir(t))
	b := newBuilds(t)
	p := serving(t, launchAt(t, b.installed, "--listen-tls", "127.0.0.1:0", "--tls-cert", pair, "--tls-key", pair,
		"--knob", "queue.messages_max=65536", "--knob", "queue.bytes_max=256MiB"))
	const size = 40_000
	for round, addr := range p.client { // the second speaks TLS
		raw, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		_ = raw.(*net.TCPConn).SetReadBuffer(8 << 10) // so that little fills it
		c := raw
		if round == 1 {
			c = tls.Client(raw, &tls.Config{InsecureSkipVerify: true})
		}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(patience))
		user := fmt.Sprint("slow", round)
		fmt.Fprintf(c, "GET /connect?user=%s HTTP/1.1\r\nHost: x\r\n\r\n", user)
		resp, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(err)
		}
		sent := 0
		for waiting := int64(0); waiting < 50; {
			for range 500_000/size + 1 {
				sent++
				data := fmt.Appendf(nil, `"%d %s"`, sent, strings.Repeat("x", size))
				if r, err := p.API.Send(t.Context(), pushdapi.Send{User: user, Data: data}); err != nil || r.Delivered != 1 {
					t.Fatalf("%+v, %v", r, err)
				}
			}
			s, err := p.API.Stats(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			waiting = s.Queued.Messages
		}
		for range 2 {
			b.install()
			if _, err := p.upgrade(); err != nil {
				t.Fatalf("%v\n%s", err, p.text())
			}
		}
		lines := bufio.NewScanner(resp.Body)
		lines.Buffer(nil, 1<<20)
		for want := 0; want <= sent && lines.Scan(); {
			var f struct {
				Type, Data string
				Seq        int
			}
			if err := json.Unmarshal(lines.Bytes(), &f); err != nil {
				t.Fatalf("%v in %.100q", err, lines.Text())
			}
			if f.Type == "ping" {
				continue
			}
			if f.Seq != want || want > 0 && (len(f.Data) < size || !strings.HasPrefix(f.Data, fmt.Sprint(want, " "))) {
				t.Fatalf("message %d of %d is %.100q", want, sent, lines.Text())
			}
			if want++; want > sent {
				break
			}
		}
		if err := lines.Err(); err != nil {
			t.Errorf("%s: %v", user, err)
		}
	}
}
