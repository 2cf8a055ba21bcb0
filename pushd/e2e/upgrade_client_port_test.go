//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// Back ends keep their connections to the client port through upgrades, and each request is published once.
func TestUpgradeKeepsRequestsOnTheClientPort(t *testing.T) {
	t.Parallel()
	_, pair := certificate(t, shortDir(t))
	tokens := filepath.Join(t.TempDir(), "tokens")
	err := os.WriteFile(tokens, keeperapi.FormatTokens([]keeperapi.Token{{Name: "shop", Hash: keeperapi.HashToken("shop"), Role: keeperapi.RolePublish}}), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	p := startPushd(t, "--api-on-client-port", "--keeper", "off", "--api-tokens-file", tokens, "--loops", "2",
		"--listen-tls", "127.0.0.1:0", "--tls-cert", pair, "--tls-key", pair)
	ctx, stop := context.WithCancel(t.Context())
	var senders sync.WaitGroup
	defer senders.Wait()
	defer stop()
	var sent [2]atomic.Uint64
	for i := range sent {
		c, err := net.Dial("tcp", p.client[i])
		if err != nil {
			t.Fatal(err)
		}
		if i == 1 {
			c = tls.Client(c, &tls.Config{InsecureSkipVerify: true})
		}
		senders.Go(func() { sendOnConnection(ctx, t, c, &sent[i]) })
	}
	progress := func() {
		for i := range sent {
			before := sent[i].Load()
			eventually(t, "requests are answered", func() bool { return t.Failed() || sent[i].Load() > before+1 })
		}
	}
	progress()
	for range 2 {
		p.upgradeAndWait()
		progress()
	}
	stop()
	senders.Wait()
	eventually(t, "each request was published once", func() bool {
		s, err := p.API.Stats(t.Context())
		return t.Failed() || err == nil && s.Totals.Published == sent[0].Load()+sent[1].Load()
	})
}

// sendOnConnection publishes until ctx is done. Each body is larger than the node's buffer for a waiting request.
func sendOnConnection(ctx context.Context, t *testing.T, c net.Conn, sent *atomic.Uint64) {
	defer c.Close()
	body := `{"user":"ann","data":1}` + strings.Repeat(" ", 100<<10)
	in := bufio.NewReader(c)
	for ctx.Err() == nil {
		_ = c.SetDeadline(time.Now().Add(patience))
		fmt.Fprintf(c, "POST /v1/send HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer shop\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
		response, err := http.ReadResponse(in, nil)
		if err != nil || response.StatusCode != http.StatusOK {
			t.Errorf("request %d: %v, %v", sent.Load(), response, err)
			return
		}
		_, _ = io.Copy(io.Discard, response.Body)
		sent.Add(1)
	}
}
