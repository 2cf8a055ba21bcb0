//go:build integration

package pusher_test

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

// onClientPort serves the API on the client port, with the tokens "admin" and "shop".
func onClientPort(t *testing.T, c *testnode.Config) {
	c.API.OnClientPort = true
	c.API.TokensFile = filepath.Join(t.TempDir(), "tokens")
	err := os.WriteFile(c.API.TokensFile, keeperapi.FormatTokens([]keeperapi.Token{
		{Name: "admin", Hash: keeperapi.HashToken("admin"), Role: keeperapi.RoleAdmin},
		{Name: "shop", Hash: keeperapi.HashToken("shop"), Role: keeperapi.RolePublish, Rights: keeperapi.Rights{Groups: []string{"shop:*"}}},
	}), 0o600)
	if err != nil {
		t.Fatal(err)
	}
}

// httpConn is one HTTP connection, so that a test knows which requests share it.
type httpConn struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
}

// dialHTTP uses TLS unless version is 0.
func dialHTTP(t *testing.T, addr string, version uint16) *httpConn {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	if version != 0 {
		conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true, MaxVersion: version})
	}
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(patience))
	return &httpConn{t, conn, bufio.NewReader(conn)}
}

func requestText(line, token, body string) string {
	if token != "" {
		token = "Authorization: Bearer " + token + "\r\n"
	}
	return fmt.Sprintf("%s HTTP/1.1\r\nHost: push.example\r\n%sContent-Length: %d\r\n\r\n%s", line, token, len(body), body)
}

// exchange writes text, and reads a response "STATUS BODY" for each pattern.
func (c *httpConn) exchange(text string, patterns ...string) {
	c.t.Helper()
	_, err := io.WriteString(c.conn, text)
	if err != nil {
		c.t.Fatal(err)
	}
	for _, want := range patterns {
		response, err := http.ReadResponse(c.in, nil)
		if err != nil {
			c.t.Fatalf("%.80q: %v", text, err)
		}
		body, err := io.ReadAll(response.Body)
		got := fmt.Sprint(response.StatusCode, " ", string(body))
		if err != nil || !matches(want, got) {
			c.t.Fatalf("%.80q: got %.300s (%v), want %s", text, got, err, want)
		}
	}
}

const (
	nativeNews = `{"group":"shop:news","event":"e","data":"native"}`
	signedNews = `{"channel":"news","name":"e","data":"signed"}`
)

func TestClientPortServesBackEndsAndClientsOnOneConnection(t *testing.T) {
	files := tlstest.New(t).Issue(t.TempDir(), "push.example")
	r := start(t, shop, func(c *testnode.Config) {
		onClientPort(t, c)
		c.ListenTLS = []string{"127.0.0.1:0"}
		c.TLS.Certs, c.TLS.Keys = []string{files.Cert}, []string{files.Key}
	})
	subscriber := r.connect().join("news")
	for _, version := range []uint16{0, tls.VersionTLS12, tls.VersionTLS13} {
		c := dialHTTP(t, r.ClientAddrs()[min(version, 1)], version)
		send := requestText("POST /v1/send", "shop", nativeNews)
		large := signedNews + strings.Repeat(" ", 500<<10)
		c.exchange(send+requestText("POST "+signed("POST", "/events", "", large), "", large)+send, `200 {"delivered":1}*`, "200 {}", `200 {"delivered":1}*`)
		subscriber.expect("e news native", "e news signed", "e news native")

		c.exchange(requestText("GET /v1/openapi.json", "shop", ""), "200 {*}\n")
		c.exchange("POST /v1/send HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer shop\r\nExpect: 100-continue\r\nTransfer-Encoding: chunked\r\n\r\n", "100 ")
		c.exchange(fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", len(nativeNews), nativeNews), "200 *")
		subscriber.expect("e news native")

		// A proxy reuses its connections for anybody's requests.
		c.exchange(requestText("POST /v1/send", "", nativeNews), "401 *")
		c.exchange("GET /app/k?protocol=7 HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"+
			"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n", "101 ")
		(&client{t: t, conn: c.conn, in: c.in}).greeted().join("other")
	}
}

func TestClientPortNeedsCredentialsAndHasNoOperatorRoutes(t *testing.T) {
	r := start(t, shop, func(c *testnode.Config) { onClientPort(t, c) })
	f := func(line, token, body, want string) {
		t.Helper()
		dialHTTP(t, r.Client(), 0).exchange(requestText(line, token, body), want)
	}
	f("GET /up", "", "", "200 OK")
	f("GET /ready", "", "", "200 OK")
	f("POST /v1/send", "", nativeNews, "401 *")
	f("POST /v1/send", "wrong", nativeNews, "401 *")
	f("POST /v1/publish", "", nativeNews, "401 *")
	f("GET /v1/openapi.json", "", "", "401 *")
	f("GET /v1/users/apps/", "", "", "401 *")
	f("POST /apps/1/events", "admin", signedNews, "401 *")
	f("POST /v1/send", "shop", `{"group":"chat:a","data":1}`, "403 *")
	f("POST /v1/publish", "shop", nativeNews, `200 {"lines":1*`)
	for _, line := range []string{"GET /v1/stats", "GET /v1/knobs", "POST /v1/upgrade", "GET /metrics", "GET /readyz", "GET /debug/pprof/", "GET /apps/../v1/stats"} {
		f(line, "admin", "", "404 *")
	}
	dialHTTP(t, r.Client(), 0).exchange("GET /up HTTP/1.0\r\n\r\n", "200 OK")
	dialHTTP(t, r.Client(), 0).exchange("GET / HTTP/1.0\r\n\r\n", "200 OK")
	dialHTTP(t, r.Client(), 0).exchange("GET /?user=ann HTTP/1.0\r\n\r\n", "404 *")

	r = start(t, shop, nil)
	f("GET /up", "", "", "404 *")
	f("POST "+signed("POST", "/events", "", signedNews), "", signedNews, "404 *")
}

func TestClientPortLimitsAddressesAndRequests(t *testing.T) {
	r := start(t, shop, func(c *testnode.Config) {
		onClientPort(t, c)
		c.Loops = 1
		c.Knobs["conns.deny"] = "192.0.2.1"
		c.Knobs["conns.buffer_bytes_max"] = "1MiB"
	})
	dialHTTP(t, r.Client(), 0).exchange("GET /up HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 192.0.2.1\r\n\r\n", "403 *")
	for range 8 {
		openStream(t, r)
	}
	dialHTTP(t, r.Client(), 0).exchange(requestText("POST /v1/send", "shop", nativeNews), `503 {"code":"busy"*`)
}

func openStream(t *testing.T, r *rig) *httpConn {
	c := dialHTTP(t, r.Client(), 0)
	c.exchange("POST /v1/publish?live=1 HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer shop\r\nExpect: 100-continue\r\nTransfer-Encoding: chunked\r\n\r\n", "100 ")
	return c
}

func TestClientPortEndsStreamsWithTheirResult(t *testing.T) {
	r := start(t, shop, func(c *testnode.Config) { onClientPort(t, c) })
	subscriber := r.connect().join("news")
	stream := openStream(t, r)
	stream.exchange(fmt.Sprintf("%x\r\n%s\n\r\n", len(nativeNews)+1, nativeNews))
	subscriber.expect("e news native")
	bridge := r.UpgradeConfig().Shared.Bridge
	bridge.Pause(t.Context())
	stream.exchange("", `200 *"delivered":1*`)

	waiting := dialHTTP(t, r.Client(), 0)
	waiting.exchange(requestText("POST /v1/send", "shop", nativeNews))
	bridge.Resume()
	waiting.exchange("", `200 {"delivered":1}*`)
}

func TestDrainDoesNotWaitForBackEnds(t *testing.T) {
	r := start(t, shop, func(c *testnode.Config) { onClientPort(t, c) })
	c := dialHTTP(t, r.Client(), 0)
	c.exchange(requestText("GET /ready", "", ""), "200 OK")
	drain, err := r.API.Drain(t.Context(), pushdapi.DrainOrder{Rate: 100})
	if err != nil || drain.Connections != 0 {
		t.Fatalf("%+v, %v", drain, err)
	}
	c.exchange(requestText("GET /ready", "", ""), "503 not ready\n")
	c = dialHTTP(t, r.Client(), 0) // a node that is not ready closes after each response
	c.exchange(requestText("POST /v1/send", "shop", nativeNews), "200 *")
}
