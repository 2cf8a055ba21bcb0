//go:build integration

package node_test

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

// startTLS runs a node whose clients speak TLS, and returns what they trust.
func startTLS(t testing.TB, edit func(*testnode.Config)) (*testnode.Node, *tls.Config) {
	t.Helper()
	files := tlstest.New(t).Issue(t.TempDir(), "push.example")
	trust, err := tlsfile.Client(files.CA)
	if err != nil {
		t.Fatal(err)
	}
	trust.MinVersion, trust.ServerName = tls.VersionTLS12, "push.example"
	return testnode.Start(t, func(c *testnode.Config) {
		c.Listen, c.ListenTLS = []string{}, []string{"127.0.0.1:0"}
		c.TLS.Certs, c.TLS.Keys = []string{files.Cert}, []string{files.Key}
		if edit != nil {
			edit(c)
		}
	}), trust
}

func TestStatsTellWhatAddressesExpect(t *testing.T) {
	n, _ := startTLS(t, func(c *testnode.Config) {
		c.Listen, c.ListenBoth = []string{"127.0.0.1:0"}, []string{"127.0.0.1:0"}
	})
	s := n.Stats()
	if len(s.Clients) != 3 || !slices.Equal(s.ClientsTLS, s.Clients[1:]) || !slices.Equal(s.ClientsProxy, s.Clients[2:]) {
		t.Errorf("clients %v, by TLS %v, behind a PROXY header %v", s.Clients, s.ClientsTLS, s.ClientsProxy)
	}
}

// secured is a client that has said hello over TLS.
type secured struct {
	t    *testing.T
	conn *tls.Conn
	next func() (string, error)
}

// connect opens a connection by TLS and asks for a transport on it.
func connect(t *testing.T, addr string, trust *tls.Config, proto, query string) *secured {
	t.Helper()
	raw, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	_ = raw.(*net.TCPConn).SetReadBuffer(64 << 10) // so that little fills it
	return secure(t, raw, trust, proto, query)
}

func secure(t *testing.T, raw net.Conn, trust *tls.Config, proto, query string) *secured {
	t.Helper()
	c := tls.Client(raw, trust)
	t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	s := &secured{t: t, conn: c}
	if proto == "ws" {
		br, _, err := ws.Dialer{}.Upgrade(c, &url.URL{Scheme: "wss", Host: "push.example", Path: "/connect", RawQuery: query})
		if err != nil {
			t.Fatal(err)
		}
		var r io.Reader = c
		if br != nil {
			r = br
		}
		s.next = func() (string, error) {
			b, _, err := wsutil.ReadServerData(struct {
				io.Reader
				io.Writer
			}{r, c})
			return string(b), err
		}
	} else {
		accept := map[string]string{"sse": "text/event-stream"}[proto]
		if proto == "poll" {
			query += "&poll=30"
		}
		fmt.Fprintf(c, "GET /connect?%s HTTP/1.1\r\nHost: push.example\r\nAccept: %s\r\n\r\n", query, accept)
		resp, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(err)
		}
		lines := bufio.NewScanner(resp.Body)
		lines.Buffer(nil, 4<<20)
		s.next = func() (string, error) {
			for lines.Scan() {
				if line := strings.TrimPrefix(lines.Text(), "data: "); strings.HasPrefix(line, "{") && line != heartbeat {
					return line, nil
				}
			}
			if err := lines.Err(); err != nil {
				return "", err
			}
			return "", io.EOF
		}
	}
	s.expect(`"type":"hello"`)
	return s
}

func (s *secured) expect(part string) string {
	s.t.Helper()
	got, err := s.next()
	if err != nil || !strings.Contains(got, part) {
		s.t.Fatalf("got %.200q, %v; want %s", got, err, part)
	}
	return got
}

func TestTLSForEachTransport(t *testing.T) {
	n, trust := startTLS(t, nil)
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		trust := trust.Clone()
		trust.MaxVersion = version
		for _, proto := range []string{"ws", "sse", "stream", "poll"} {
			user := proto + tls.VersionName(version)[4:]
			c := connect(t, n.Client(), trust, proto, "user="+user)
			if got := c.conn.ConnectionState().Version; got != version {
				t.Errorf("%s: %s, want %s", proto, tls.VersionName(got), tls.VersionName(version))
			}
			for _, size := range []int{1, 1000, 60_000} { // in a record, in pieces, in several records
				if size > 1 && proto == "poll" {
					break
				}
				data := strings.Repeat("x", size)
				if r, err := n.API.Send(t.Context(), pushdapi.Send{User: user, Data: []byte(`"` + data + `"`)}); err != nil || r.Delivered != 1 {
					t.Fatalf("%s: %+v, %v", user, r, err)
				}
				if got := c.expect(`"data":"` + data[:1]); len(got) < size {
					t.Errorf("%s: %d bytes of %d", user, len(got), size)
				}
			}
		}
	}
}

// TestTLSSlowReader sends more than sockets take to a client that reads later:
// each message comes once, whole and in order, and counts when it is in the
// socket.
func TestTLSSlowReader(t *testing.T) {
	n, trust := startTLS(t, func(c *testnode.Config) {
		c.Knobs["queue.messages_max"], c.Knobs["queue.bytes_max"] = "65536", "256MiB"
	})
	for _, size := range []int{150, 5000, 60_000} { // many in a record, a few, one in several
		for _, proto := range []string{"ws", "stream"} {
			user := fmt.Sprint(proto, size)
			c := connect(t, n.Client(), trust, proto, "user="+user)
			before := n.Stats().Totals.Delivered
			sent := 0
			send := func() {
				t.Helper()
				sent++
				data := fmt.Sprintf(`"%d %s"`, sent, strings.Repeat("x", size))
				if r, err := n.API.Send(t.Context(), pushdapi.Send{User: user, Data: []byte(data)}); err != nil || r.Delivered != 1 {
					t.Fatalf("%+v, %v", r, err)
				}
			}
			for n.Stats().Queued.Messages < 20 {
				for range 200_000/size + 1 {
					send()
				}
			}
			s := n.Stats()
			if got := int64(s.Totals.Delivered-before) + s.Queued.Messages; got != int64(sent) {
				t.Errorf("%s: %d delivered or queued, %d sent", user, got, sent)
			}
			for i := 1; i <= sent; i++ {
				c.expect(fmt.Sprintf(`"data":"%d x`, i))
			}
			n.Eventually("all is delivered", func(s *pushdapi.Stats) bool {
				return s.Queued.Messages == 0 && s.Totals.Delivered == before+uint64(sent)
			})
			c.conn.Close()
		}
	}
}

// TestTLSDropsNothingSealed lets a full queue drop its oldest messages: what the
// client gets is whole, and each number that it does not see is told.
func TestTLSDropsNothingSealed(t *testing.T) {
	n, trust := startTLS(t, func(c *testnode.Config) { c.Knobs["queue.messages_max"] = "10" })
	c := connect(t, n.Client(), trust, "stream", "user=a")
	sent := 0
	for n.Stats().DroppedBy["overflow"] < 50 {
		for range 500 {
			sent++
			data := fmt.Sprintf(`"%s"`, strings.Repeat("x", 1000))
			if _, err := n.API.Send(t.Context(), pushdapi.Send{User: "a", Data: []byte(data)}); err != nil {
				t.Fatal(err)
			}
		}
	}
	for seq := 1; seq <= sent; {
		var f struct {
			Type     string
			Seq      int
			From, To int
			Data     string
		}
		text, err := c.next()
		if err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal([]byte(text), &f); err != nil {
			t.Fatalf("%v in %.100q", err, text)
		}
		switch {
		case f.Type == "gap" && f.From == seq:
			seq = f.To + 1
		case f.Type == "" && f.Seq == seq && len(f.Data) == 1000:
			seq++
		default:
			t.Fatalf("%.100q, want number %d", text, seq)
		}
	}
}

func TestTLSBehindAProxy(t *testing.T) {
	t.Parallel()
	n, trust := startTLS(t, func(c *testnode.Config) { c.ListenTLS, c.ListenBoth = []string{}, []string{"127.0.0.1:0"} })
	const header = "PROXY TCP4 192.0.2.7 198.51.100.1 5555 443\r\n"
	f := func(user string, alone int) {
		t.Helper()
		raw, err := net.Dial("tcp", n.Client())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(raw, header[:alone]); err != nil {
			t.Fatal(err)
		}
		secure(t, &headed{raw, header[alone:]}, trust, "ws", "user="+user)
		if c := only(t, n, user); c.Peer != "192.0.2.7:5555" {
			t.Errorf("%s comes from %s, want 192.0.2.7:5555", user, c.Peer)
		}
	}
	f("apart", len(header))
	f("together", 0)
	f("across", 10)
}

// headed sends something before the first that is written, in one piece with it.
type headed struct {
	net.Conn
	head string
}

func (h *headed) Write(b []byte) (int, error) {
	head := h.head
	h.head = ""
	n, err := h.Conn.Write(append([]byte(head), b...))
	return max(0, n-len(head)), err
}

// only describes the one connection of a user.
func only(t *testing.T, n *testnode.Node, user string) *pushdapi.Conn {
	t.Helper()
	u, err := n.API.User(t.Context(), user)
	if err != nil || len(u.Sessions) != 1 {
		t.Fatalf("%+v, %v; want one connection", u, err)
	}
	c, err := n.API.Conn(t.Context(), u.Sessions[0].Conn)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestTLSCertificatesByName: who asks for a name gets its certificate, who asks
// for none or another the first; new files hold for further clients within a second,
// and those who are connected stay.
func TestTLSCertificatesByName(t *testing.T) {
	t.Parallel()
	ca := tlstest.New(t)
	push, chat := ca.Issue(t.TempDir(), "push.example"), ca.Issue(t.TempDir(), "chat.example")
	n, _ := startTLS(t, func(c *testnode.Config) {
		c.TLS.Certs, c.TLS.Keys = []string{push.Cert, chat.Cert}, []string{push.Key, chat.Key}
	})
	trust, err := tlsfile.Client(push.CA)
	if err != nil {
		t.Fatal(err)
	}
	f := func(name, want string) *secured {
		t.Helper()
		trust := trust.Clone()
		trust.ServerName = name
		trust.InsecureSkipVerify = name != want // the handshake is to go on
		c := connect(t, n.Client(), trust, "stream", "user="+want)
		if got := c.conn.ConnectionState().PeerCertificates[0].DNSNames[0]; got != want {
			t.Errorf("asked for %s: certificate of %s, want %s", name, got, want)
		}
		return c
	}
	f("push.example", "push.example")
	old := f("chat.example", "chat.example")
	f("other.example", "push.example")
	ca.Issue(filepath.Dir(chat.Cert), "news.example")
	until(t, "the new certificate is in use", func() bool {
		c, err := tls.Dial("tcp", n.Client(), &tls.Config{ServerName: "news.example", RootCAs: trust.RootCAs})
		if err == nil {
			c.Close()
		}
		return err == nil
	})
	f("news.example", "news.example")
	if r, err := n.API.Send(t.Context(), pushdapi.Send{User: "chat.example", Data: []byte("1")}); err != nil || r.Delivered != 1 {
		t.Errorf("%+v, %v", r, err)
	}
	old.expect(`"data":1`)
}

// TestTLSTicketsOfAFleet: a client resumes its session on another node with the
// same secret, and on no other.
func TestTLSTicketsOfAFleet(t *testing.T) {
	secret, other := filepath.Join(t.TempDir(), "secret"), filepath.Join(t.TempDir(), "other")
	for _, name := range []string{secret, other} {
		if err := os.WriteFile(name, []byte(strings.Repeat(name[len(name)-1:], 32)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	files := tlstest.New(t).Issue(t.TempDir(), "push.example")
	start := func(secret string) *testnode.Node {
		n, _ := startTLS(t, func(c *testnode.Config) {
			c.TLS.Certs, c.TLS.Keys, c.TLS.TicketSecret = []string{files.Cert}, []string{files.Key}, secret
		})
		return n
	}
	a, b, c, own := start(secret), start(secret), start(other), start("")
	trust, err := tlsfile.Client(files.CA)
	if err != nil {
		t.Fatal(err)
	}
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		f := func(n *testnode.Node, want bool) {
			t.Helper()
			trust := trust.Clone()
			trust.ServerName, trust.MinVersion, trust.MaxVersion = "push.example", version, version
			trust.ClientSessionCache = tls.NewLRUClientSessionCache(1)
			connect(t, a.Client(), trust, "stream", "user=a")
			if got := connect(t, n.Client(), trust, "stream", "user=a").conn.ConnectionState().DidResume; got != want {
				t.Errorf("%s: resumed %t, want %t", tls.VersionName(version), got, want)
			}
		}
		f(a, true)
		f(b, true)
		f(c, false)
		f(own, false)
	}
	for _, text := range []string{"short", strings.Repeat("x", 32)} {
		if err := os.WriteFile(other, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c.Eventually("the node reports only an invalid secret", func(s *pushdapi.Stats) bool {
			return health.Has(s, pushdapi.ProblemFileRefused) == (text == "short")
		})
	}
}

func TestFleetSharesItsTicketKeys(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	files := tlstest.New(t).Issue(t.TempDir(), "push.example")
	withTLS := func(c *testnode.Config) {
		c.Listen, c.ListenTLS = []string{}, []string{"127.0.0.1:0"}
		c.TLS.Certs, c.TLS.Keys = []string{files.Cert}, []string{files.Key}
	}
	trust, err := tlsfile.Client(files.CA)
	if err != nil {
		t.Fatal(err)
	}
	trust.ServerName = "push.example"
	resumes := func(from, to *testnode.Node) bool {
		trust.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		connect(t, from.Client(), trust, "stream", "user=a").conn.Close()
		c := connect(t, to.Client(), trust, "stream", "user=a").conn
		defer c.Close()
		return c.ConnectionState().DidResume
	}
	a := fleetMember(t, keepers, "a", 0, withTLS)
	resumes(a, a) // creates the first key
	b := fleetMember(t, keepers, "b", 0, withTLS)
	waitFor(t, "each node resumes the sessions of the other", func() bool { return resumes(a, b) && resumes(b, a) })
}

// TestTLSClientCertificates: who shows one is the user that it names.
func TestTLSClientCertificates(t *testing.T) {
	ca := tlstest.New(t)
	n, trust := startTLS(t, func(c *testnode.Config) {
		c.Auth, c.TLS.ClientCA = nodeconfig.AuthCert, ca.Issue(t.TempDir(), "x").CA
	})
	f := func(signer *tlstest.Authority, header string, want int) {
		t.Helper()
		trust := trust.Clone()
		if signer != nil {
			files := signer.Issue(t.TempDir(), "ann.example")
			pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
			if err != nil {
				t.Fatal(err)
			}
			trust.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
		}
		c, err := tls.Dial("tcp", n.Client(), trust)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		fmt.Fprintf(c, "GET /connect?user=eve HTTP/1.1\r\nHost: push.example\r\n%s\r\n", header)
		resp, err := http.ReadResponse(bufio.NewReader(c), nil)
		switch {
		case want == 0 && err == nil, want != 0 && (err != nil || resp.StatusCode != want):
			t.Fatalf("%v, %v; want status %d", resp, err, want)
		case want == 200:
			only(t, n, "ann.example")
		}
	}
	f(ca, "", 200)
	f(nil, "", 401)
	f(tlstest.New(t), "", 0)                         // no handshake
	f(ca, "Origin: https://evil.example\r\n", 403)   // the browser shows it for any page
	f(ca, "Authorization: Bearer nonsense\r\n", 401) // a token counts more
}

// TestTLSFigures: what became of handshakes is told by reason, and a connection
// tells what it has agreed on.
func TestTLSFigures(t *testing.T) {
	t.Parallel()
	n, trust := startTLS(t, nil)
	trust.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	for range 2 {
		connect(t, n.Client(), trust, "stream", "user=a").conn.Close()
	}
	connect(t, n.Client(), trust, "ws", "user=b")
	if c := only(t, n, "b"); c.TLS == nil || c.TLS.Version != "1.3" || !c.TLS.Resumed || !strings.HasPrefix(c.TLS.Suite, "TLS_") {
		t.Errorf("%+v", c.TLS)
	}
	s := n.Stats().TLS
	if s.ByVersion["1.3"] != 3 || s.Resumed != 2 || len(s.FailedBy) > 0 || s.Wait.Max <= 0 || time.Until(s.Expires) > time.Hour {
		t.Errorf("%+v", s)
	}
	f := func(reason string, client func(net.Conn)) {
		t.Helper()
		c, err := net.Dial("tcp", n.Client())
		if err != nil {
			t.Fatal(err)
		}
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		client(c)
		c.Close()
		n.Eventually(reason, func(s *pushdapi.Stats) bool { return s.TLS.FailedBy[reason] == 1 })
	}
	shake := func(edit func(*tls.Config)) func(net.Conn) {
		return func(c net.Conn) {
			trust := trust.Clone()
			trust.ClientSessionCache = nil
			edit(trust)
			if err := tls.Client(c, trust).Handshake(); err == nil {
				t.Error("the handshake succeeded")
			}
		}
	}
	f("not_tls", func(c net.Conn) {
		fmt.Fprint(c, "GET / HTTP/1.1\r\nHost: push.example\r\n\r\n")
		resp, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(err)
		}
		if b, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(b), "wss://") {
			t.Errorf("%s, %v", b, err)
		}
	})
	f("version", shake(func(c *tls.Config) { c.MinVersion, c.MaxVersion = tls.VersionTLS10, tls.VersionTLS11 }))
	f("no_match", shake(func(c *tls.Config) { c.NextProtos = []string{"h2"} }))
	f("refused", shake(func(c *tls.Config) { c.ServerName = "other.example" }))
	f("left", func(c net.Conn) { fmt.Fprint(c, "\x16\x03\x01") })
	if got := n.Stats().ClosedBy["tls"]; got != 4 {
		t.Errorf("%d connections closed with reason tls, want 4", got)
	}
}

// stalled begins a handshake that goes no further than the node's first answer.
func stalled(t *testing.T, n *testnode.Node, trust *tls.Config) io.Closer {
	t.Helper()
	c, err := net.Dial("tcp", n.Client())
	if err != nil {
		t.Fatal(err)
	}
	h := &halted{Conn: c, answered: make(chan struct{})}
	t.Cleanup(func() { c.Close() })
	go func() { _ = tls.Client(h, trust).Handshake() }() // ends with the connection
	select {
	case <-h.answered:
	case <-time.After(time.Minute):
		t.Fatal("the node does not answer")
	}
	return c
}

// halted keeps what it reads to itself.
type halted struct {
	net.Conn
	answered chan struct{}
}

func (h *halted) Read(b []byte) (int, error) {
	if _, err := h.Conn.Read(b); err != nil {
		return 0, err
	}
	close(h.answered)
	_, err := io.Copy(io.Discard, h.Conn)
	return 0, cmp.Or(err, io.EOF)
}

// TestTLSStalledHandshakes: who does not go on with his handshake keeps nobody
// out, though few compute at a time.
func TestTLSStalledHandshakes(t *testing.T) {
	n, trust := startTLS(t, nil)
	for range 50 {
		stalled(t, n, trust)
	}
	connect(t, n.Client(), trust, "ws", "user=a")
}

// TestTLSLine: clients beyond tls.handshakes_max wait in line, those beyond
// tls.handshakes_waiting_max are sent away.
func TestTLSLine(t *testing.T) {
	n, trust := startTLS(t, func(c *testnode.Config) {
		c.Loops, c.Knobs["tls.handshakes_max"], c.Knobs["tls.handshakes_waiting_max"] = 1, "1", "1"
		c.Knobs["handshake.timeout"] = "2m"
	})
	first := stalled(t, n, trust)
	waits := make(chan error, 1)
	go func() {
		c, err := tls.Dial("tcp", n.Client(), trust)
		if err == nil {
			c.Close()
		}
		waits <- err
	}()
	n.Eventually("a client is in line", func(s *pushdapi.Stats) bool { return s.TLS.Waiting == 1 })
	if c, err := tls.Dial("tcp", n.Client(), trust); err == nil {
		c.Close()
		t.Error("a client got past a full line")
	}
	n.Eventually("it was sent away", func(s *pushdapi.Stats) bool { return s.ClosedBy["tls_busy"] == 1 && s.TLS.FailedBy["busy"] == 1 })
	first.Close()
	if err := <-waits; err != nil {
		t.Errorf("who was in line: %v", err)
	}
}

// TestTLSRate: handshakes begin no faster than tls.handshake_rate_max.
func TestTLSRate(t *testing.T) {
	n, trust := startTLS(t, func(c *testnode.Config) { c.Loops, c.Knobs["tls.handshake_rate_max"] = 1, "1" })
	done := make(chan error, 3)
	for range cap(done) {
		go func() {
			c, err := tls.Dial("tcp", n.Client(), trust)
			if err == nil {
				c.Close()
			}
			done <- err
		}()
	}
	n.Eventually("clients wait", func(s *pushdapi.Stats) bool { return s.TLS.Waiting > 0 })
	if _, err := n.API.SetKnob(t.Context(), "tls.handshake_rate_max", pushdapi.KnobSet{Value: "0"}); err != nil {
		t.Fatal(err)
	}
	for range cap(done) {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

// TestTLSWithUnshare: handshakes are computed by threads that do not have the
// loop's descriptors.
func TestTLSWithUnshare(t *testing.T) {
	n, trust := startTLS(t, func(c *testnode.Config) { c.UnshareFiles = true })
	for _, proto := range []string{"ws", "stream"} {
		connect(t, n.Client(), trust, proto, "user="+proto)
	}
}

// TestTLSClientThatIsGone: who asks and goes away without a word, before the node has
// finished his handshake, leaves nothing behind.
func TestTLSClientThatIsGone(t *testing.T) {
	n, trust := startTLS(t, nil)
	for range 50 {
		raw, err := net.Dial("tcp", n.Client())
		if err != nil {
			t.Fatal(err)
		}
		c := tls.Client(raw, trust)
		if err := c.Handshake(); err != nil {
			t.Fatal(err)
		}
		fmt.Fprint(c, "GET /connect?user=a HTTP/1.1\r\nHost: push.example\r\n\r\n")
		_ = raw.(*net.TCPConn).CloseWrite()
		defer raw.Close()
	}
	n.Eventually("all are gone", func(s *pushdapi.Stats) bool { return s.Totals.Accepted == 50 && s.Connections.Total == 0 })
}
