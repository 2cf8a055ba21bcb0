//go:build integration

package node_test

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// A back end is told of users, groups and what clients send; openssl, which knows
// nothing of us, finds the same signature.
func TestEvents(t *testing.T) {
	type request struct {
		head http.Header
		body string
	}
	got := make(chan request, 100)
	back := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		got <- request{r.Header, string(b)}
	}))
	t.Cleanup(back.Close)
	secret := filepath.Join(t.TempDir(), "secret")
	key := strings.Repeat("0123456789abcdef", 2) // in base64 below
	if err := os.WriteFile(secret, []byte("whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	n := testnode.Start(t, func(c *testnode.Config) { c.Events.URL, c.Events.SecretFile = back.URL, secret })
	conn, _, _, err := ws.Dial(t.Context(), "ws://"+n.Client()+"/connect?user=ann&group=news")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := wsutil.WriteClientText(conn, []byte(`{"type":"up","data":{"x":1},"ref":7}`)); err != nil {
		t.Fatal(err)
	}
	for answer := ""; !strings.Contains(answer, `"type":"ok","ref":7`); {
		b, err := wsutil.ReadServerText(conn)
		if err != nil {
			t.Fatal(err)
		}
		answer = string(b)
	}
	told := map[string]string{}
	for last := uint64(0); told["up"] == ""; {
		r := <-got
		id, at := r.head.Get("webhook-id"), r.head.Get("webhook-timestamp")
		if sum := opensslHMAC(t, key, id+"."+at+"."+r.body); "v1,"+sum != r.head.Get("webhook-signature") {
			t.Errorf("signature %q, openssl says %q", r.head.Get("webhook-signature"), sum)
		}
		var in struct {
			Data struct{ Events []map[string]any }
		}
		if err := json.Unmarshal([]byte(r.body), &in); err != nil {
			t.Fatalf("%s: %v", r.body, err)
		}
		for _, e := range in.Data.Events {
			if last++; e["seq"] != float64(last) {
				t.Errorf("event %d is %v", last, e)
			}
			told[e["type"].(string)] = fmt.Sprint(e["user"], e["group"], e["data"], e["ref"])
		}
	}
	for kind, want := range map[string]string{"node.started": "<nil>", "user.online": "ann", "group.occupied": "news", "up": "ann<nil> map[x:1] 7"} {
		if !strings.Contains(told[kind], want) {
			t.Errorf("%s: %q, want %q", kind, told[kind], want)
		}
	}
	n.Eventually("figures tell of events", func(s *pushdapi.Stats) bool { return s.Events.Sent == 4 && s.Events.Queued == 0 })
}

func opensslHMAC(t *testing.T, key, text string) string {
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip("openssl is not installed")
	}
	c := exec.Command("sh", "-c", `openssl dgst -sha256 -mac HMAC -macopt hexkey:`+hex.EncodeToString([]byte(key))+` -binary | openssl base64`)
	c.Stdin = strings.NewReader(text)
	out, err := c.Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}

func TestEventsSecretIsChecked(t *testing.T) {
	err := testnode.Try(t, func(c *testnode.Config) { c.Events.URL, c.Events.SecretFile = "http://127.0.0.1:1/", "/nowhere" })
	if err == nil || !strings.Contains(err.Error(), "openssl rand") {
		t.Errorf("%v does not say what to do", err)
	}
}

func TestLoneNodeIsTheWholeFleet(t *testing.T) {
	bodies := make(chan string, 100)
	back := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		bodies <- string(b)
	}))
	t.Cleanup(back.Close)
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("whsec_"+strings.Repeat("abcd", 8)), 0o600); err != nil {
		t.Fatal(err)
	}
	n := testnode.Start(t, func(c *testnode.Config) { c.Events.URL, c.Events.SecretFile, c.Events.Fleet = back.URL, secret, true })
	read(t, n, "user=ann&group=news", 0)
	all := ""
	waitFor(t, "the event arrives", func() bool {
		for len(bodies) > 0 {
			all += <-bodies
		}
		return strings.Contains(all, "group.occupied") && strings.Contains(all, `"user":"ann","order":`)
	})
	if strings.Count(all, `"fleet.`) != 1 || !strings.Contains(all, `"type":"fleet.user.online"`) {
		t.Error(all)
	}
}
