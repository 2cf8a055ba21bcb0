//go:build integration

package node_test

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

// back is a back end with a token.
type back struct {
	t      *testing.T
	url    string
	client http.Client
}

func (b *back) ask(token, method, path, body string) (status int, answer string) {
	b.t.Helper()
	r, err := http.NewRequestWithContext(b.t.Context(), method, b.url+path, strings.NewReader(body))
	if err != nil {
		b.t.Fatal(err)
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := b.client.Do(r)
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		b.t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

// startAPI runs a node with an API by TLS, for the bearers of tokens, whose names
// are their secrets; set replaces them.
func startAPI(t *testing.T) (n *testnode.Node, b *back, set func(...keeperapi.Token)) {
	dir := t.TempDir()
	files := tlstest.New(t).Issue(dir, "gw-1.example")
	file := filepath.Join(dir, "tokens")
	set = func(tokens ...keeperapi.Token) {
		for i := range tokens {
			tokens[i].Hash = keeperapi.HashToken(tokens[i].Name)
		}
		if err := os.WriteFile(file+".new", keeperapi.FormatTokens(tokens), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(file+".new", file); err != nil {
			t.Fatal(err)
		}
	}
	set(keeperapi.Token{Name: "shop", Role: keeperapi.RolePublish,
		Rights: keeperapi.Rights{Only: []string{"send", "publish", "kick", "groups"}, Users: []string{"shop:*"}, Groups: []string{"news"}}},
		keeperapi.Token{Name: "all", Role: keeperapi.RolePublish}, keeperapi.Token{Name: "eye", Role: keeperapi.RoleRead},
		keeperapi.Token{Name: "ops", Role: keeperapi.RoleOperate})
	n = testnode.Start(t, func(c *testnode.Config) {
		c.API.Listen, c.API.Cert, c.API.Key, c.API.TokensFile = "127.0.0.1:0", files.Cert, files.Key, file
	})
	trust, err := tlsfile.Client(files.CA)
	if err != nil {
		t.Fatal(err)
	}
	trust.ServerName = "gw-1.example"
	tr := &http.Transport{TLSClientConfig: trust}
	t.Cleanup(tr.CloseIdleConnections)
	return n, &back{t, "https://" + n.APIAddr(), http.Client{Transport: tr}}, set
}

func TestAPIHoldsTokensToTheirRights(t *testing.T) {
	_, b, _ := startAPI(t)
	f := func(token, method, path, body string, want int, code string) {
		t.Helper()
		status, answer := b.ask(token, method, path, body)
		if status != want || code != "" && !strings.Contains(answer, `"code":"`+code+`"`) {
			t.Errorf("%s %s by %q: %d %s, want %d %s", method, path, token, status, answer, want, code)
		}
	}
	to := func(field, name string) string { return fmt.Sprintf(`{%q:%q,"data":1}`, field, name) }
	f("shop", "POST", "/v1/send", to("user", "shop:7"), 200, "")
	f("shop", "POST", "/v1/send", to("group", "news"), 200, "")
	f("shop", "POST", "/v1/send", to("user", "ann"), 403, "scope")
	f("shop", "POST", "/v1/send", `{"users":["shop:7","ann"],"data":1}`, 403, "scope")
	f("shop", "POST", "/v1/send", to("group", "shop:7"), 403, "scope")
	f("shop", "POST", "/v1/broadcast", `{"data":1}`, 403, "scope")
	f("shop", "POST", "/v1/publish", to("user", "ann"), 400, "scope")
	f("shop", "DELETE", "/v1/users/shop:7/sessions", "", 200, "")
	f("shop", "DELETE", "/v1/users/ann/sessions", "", 403, "scope")
	f("shop", "GET", "/v1/users/shop:7", "", 403, "scope")
	f("shop", "PUT", "/v1/groups/news/members/shop:7", "", 200, "")
	f("shop", "PUT", "/v1/groups/news/members/ann", "", 403, "scope")
	f("shop", "DELETE", "/v1/groups/staff/members/shop:7", "", 403, "scope")
	f("shop", "GET", "/v1/groups/news/members", "", 200, "")
	f("shop", "GET", "/v1/groups/staff/members", "", 403, "scope")
	f("shop", "GET", "/v1/stats", "", 403, "role")
	f("all", "POST", "/v1/broadcast", `{"data":1}`, 200, "")
	f("all", "GET", "/v1/users/ann", "", 200, "")
	f("eye", "GET", "/v1/users/ann", "", 200, "")
	f("eye", "GET", "/v1/top", "", 200, "")
	f("eye", "PUT", "/v1/groups/news/members/ann", "", 403, "role")
	f("eye", "POST", "/v1/send", to("user", "ann"), 403, "role")
	f("eye", "PUT", "/v1/knobs/log.level", `{"value":"warn"}`, 403, "role")
	f("eye", "GET", "/v1/tee", "", 403, "role")
	f("ops", "PUT", "/v1/knobs/log.level", `{"value":"warn"}`, 200, "")
	f("ops", "POST", "/v1/send", to("user", "ann"), 200, "")
	f("", "POST", "/v1/send", to("user", "ann"), 401, "token")
	f("nobody", "GET", "/v1/version", "", 401, "token")
	f("nobody", "GET", "/nowhere", "", 401, "token")
}

// TestRevokedTokenEndsStreams that are under way.
func TestRevokedTokenEndsStreams(t *testing.T) {
	_, b, set := startAPI(t)
	open := func(method, path string, body io.Reader) *http.Response {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), method, b.url+path, body)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer ops")
		resp, err := b.client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { resp.Body.Close() })
		return resp
	}
	body, more := io.Pipe()
	defer more.Close()
	go io.WriteString(more, `{"user":"ann","data":1}`+"\n") // ends when it is read
	publish, trace := open("POST", "/v1/publish?live=1", body), open("GET", "/v1/trace?user=ann", nil)
	if line, err := bufio.NewReader(publish.Body).ReadString('\n'); err != nil || !strings.Contains(line, `"lines":1`) {
		t.Fatalf("%s, %v", line, err)
	}
	set(keeperapi.Token{Name: "all", Role: keeperapi.RolePublish})
	rest, err := io.ReadAll(publish.Body)
	if err != nil || !strings.Contains(string(rest), "the token was removed") {
		t.Errorf("the publisher is told %s, %v", rest, err)
	}
	_, _ = io.ReadAll(trace.Body) // ends
	if status, _ := b.ask("ops", "GET", "/v1/stats", ""); status != 401 {
		t.Errorf("%d", status)
	}
}

// TestPlainHTTPToTLS is told what is wrong.
func TestPlainHTTPToTLS(t *testing.T) {
	n, _, _ := startAPI(t)
	resp, err := http.Get("http://" + n.APIAddr() + "/v1/stats")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if text, _ := io.ReadAll(resp.Body); !bytes.Contains(text, []byte("HTTPS")) {
		t.Errorf("%s", text)
	}
	if _, err := tls.Dial("tcp", n.APIAddr(), &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12}); err == nil {
		t.Error("TLS 1.2 is taken")
	}
}
