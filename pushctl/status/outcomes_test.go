//go:build integration

package status

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

// counts waits for an outcome, written as "request(app) refused/total".
func counts(n *testnode.Node, want string) {
	n.Eventually(want, func(s *pushdapi.Stats) bool {
		return slices.ContainsFunc(s.Outcomes, func(o pushdapi.Outcome) bool {
			return fmt.Sprintf("%s(%s) %d/%d", o.Request, o.App, o.RefusedTotal, o.Total) == want
		})
	})
}

func (d *drill) get(url string) {
	response, err := http.Get(url)
	d.must(err)
	response.Body.Close()
}

func (d *drill) file(text string) string {
	path := filepath.Join(d.TempDir(), "file")
	d.must(os.WriteFile(path, []byte(text), 0o600))
	return path
}

// shows waits until a command prints all the texts.
func (d *drill) shows(args []string, texts ...string) {
	eventually(d.T, func() string {
		out, errs, _ := run(d.T, time.Now, args...)
		for _, text := range texts {
			if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
				return fmt.Sprintf("no %q in\n%s%s", text, out, errs)
			}
		}
		return ""
	})
}

func TestHandshakesAreCountedOnEveryListener(t *testing.T) {
	d := &drill{T: t}
	files := tlstest.New(t).Issue(t.TempDir(), "a")
	n := d.node("a", nil, func(c *testnode.Config) {
		c.Listen, c.ListenTLS = nil, []string{"127.0.0.1:0"}
		c.TLS.Certs, c.TLS.Keys = []string{files.Cert}, []string{files.Key}
		c.API.Listen, c.API.Cert, c.API.Key = "127.0.0.1:0", files.Cert, files.Key
	})
	for kind, addr := range map[string]string{"tls": n.Client(), "api_tls": n.APIAddr()} {
		dial := func() net.Conn {
			c, err := net.Dial("tcp", addr)
			d.must(err)
			t.Cleanup(func() { c.Close() })
			return c
		}
		dial().Close()
		scanner := dial()
		fmt.Fprint(scanner, "GET / HTTP/1.1\r\n\r\n")
		io.Copy(io.Discard, scanner)
		d.must(tls.Client(dial(), &tls.Config{InsecureSkipVerify: true}).Handshake())
		tls.Client(dial(), &tls.Config{ServerName: "a", RootCAs: x509.NewCertPool()}).Handshake()
		counts(n, kind+"() 1/2")
		if kind == "tls" {
			likeNodeJS := dial()
			tls.Client(likeNodeJS, &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12, VerifyConnection: func(tls.ConnectionState) error {
				likeNodeJS.Write([]byte{21, 3, 3, 0, 2, 1, 0}) // close_notify
				return io.EOF
			}}).Handshake()
			counts(n, "tls() 2/3")
		}
	}
}

func TestDroppingConnectionsAreCounted(t *testing.T) {
	d := &drill{T: t}
	n := d.node("a", nil, func(c *testnode.Config) {
		c.Knobs["queue.messages_max"], c.Knobs["queue.normal.policy"] = "1", "drop-newest"
	})
	d.connect(n, "u")
	d.publish(n, "")
	n.Eventually("many drops count as one connection", func(s *pushdapi.Stats) bool {
		d.load()
		return s.DroppedBy["overflow"] > 10 && s.Queued.Dropping == 1
	})
}

func TestRefusedTokenIsListedUnderItsApplication(t *testing.T) {
	d := &drill{T: t}
	n := d.node("a", nil, func(c *testnode.Config) {
		c.Auth, c.JWT.HS256SecretFile, c.Apps = "jwt", d.file(rand.Text()+rand.Text()), []string{"shop"}
	})
	encode := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }
	d.get("http://" + n.Client() + "/connect?token=" + encode(`{"alg":"HS256"}`) + "." + encode(`{"sub":"shop:ann"}`) + ".AAAA")
	n.Eventually("the error message is kept", func(s *pushdapi.Stats) bool {
		return slices.ContainsFunc(s.Outcomes, func(o pushdapi.Outcome) bool { return strings.Contains(o.Detail, "not signed") })
	})
	n.Eventually("the refusal is listed", func(*pushdapi.Stats) bool {
		response, err := http.Get("http://" + n.PrivateAddr() + "/v1/closed?app=shop")
		d.must(err)
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		return strings.Contains(string(body), "signature")
	})
}

func TestOutcomesWithLimitedTokens(t *testing.T) {
	d := &drill{T: t}
	n := d.node("a", nil, func(c *testnode.Config) {
		c.API.Listen, c.Apps = "127.0.0.1:0", []string{"shop"}
		c.API.TokensFile = d.file("")
		soon := keeperapi.TimeOf(time.Now().Add(time.Hour))
		d.must(os.WriteFile(c.TokensPath(), keeperapi.FormatTokens([]keeperapi.Token{
			{Name: "viewer", Role: keeperapi.RoleRead, Hash: keeperapi.HashToken("viewer")},
			{Name: "unused", Role: keeperapi.RoleRead, Hash: keeperapi.HashToken("unused"), Expires: soon},
			{Name: "web", Role: keeperapi.RolePublish, Hash: keeperapi.HashToken("web"), Expires: soon, Rights: keeperapi.Rights{Users: []string{"shop:*"}}},
		}), 0o600))
	})
	n.Stats() // the baseline of the rates
	web := pushdapi.New("http://"+n.APIAddr(), pushdapi.Options{Token: "web", Timeout: time.Minute})
	defer web.Close()
	for _, user := range []string{"shop:ann", "chat:bob"} {
		web.Send(t.Context(), pushdapi.Send{User: user, Data: []byte("1")})
	}
	counts(n, "publish(shop) 1/2")
	status := []string{"status", "--node", "http://" + n.APIAddr(), "--token-file"}
	d.shows(append(status, d.file("viewer")), "publish shop", "will expire (web at")
	d.shows(append(status, d.file("web")), "NOT SEEN")
	if web.GrantCheck(t.Context(), pushdapi.CheckGrant{Secret: rand.Text()}) == nil {
		t.Error("a token for publishing got the credential of a check")
	}
}

func TestOriginThatBrowsersRejectIsNamed(t *testing.T) {
	d := &drill{T: t}
	n := d.node("a", nil, nil)
	n.Stats() // the baseline of the rates
	for _, origin := range []string{"", "http://" + n.Client(), "https://app.test"} {
		for _, method := range []string{http.MethodOptions, http.MethodGet} {
			r, err := http.NewRequest(method, "http://"+n.Client()+"/connect?user=ann", nil)
			d.must(err)
			r.Header.Set("Origin", origin)
			r.Header.Set("Access-Control-Request-Method", "GET")
			response, err := http.DefaultClient.Do(r)
			d.must(err)
			response.Body.Close()
		}
	}
	counts(n, "cors() 2/2")
	d.shows(append(d.flags, "status"), "cors", "https://app.test")
}

func TestProblemComesWithRecentChanges(t *testing.T) {
	d := &drill{T: t}
	_, err := d.node("a", nil, nil).API.Drain(t.Context(), pushdapi.DrainOrder{})
	d.must(err)
	d.shows(append(d.flags, "status"), "every node is drained", "changed", "drain started")
}
