//go:build integration

package node_test

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

func (c *configured) backup() keeperapi.Backup {
	c.t.Helper()
	b, err := c.keeper.Backup(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	return *b
}

func (c *configured) restore(b keeperapi.Backup) *keeperapi.Answer {
	c.t.Helper()
	a, err := c.keeper.Restore(c.t.Context(), keeperapi.RestoreRequest{Backup: b, Ask: keeperapi.Ask{WaitMS: keeperapi.WaitMaxMS}})
	if err != nil {
		c.t.Fatal(err)
	}
	return a
}

// force sets an item without the pre-flight check.
func (c *configured) force(item, content string) *keeperapi.Answer {
	c.t.Helper()
	info, err := c.keeper.PutDocument(c.t.Context(), keeperapi.DocumentRequest{Document: keeperapi.Document{Item: item, Content: []byte(content)}})
	if err != nil {
		c.t.Fatal(err)
	}
	changes := []keeperapi.Assign{{Knob: keeperapi.ConfigPrefix + item, Scope: keeperapi.Fleet, Value: info.ID}}
	a, err := c.keeper.Txn(c.t.Context(), keeperapi.TxnRequest{Txn: keeperapi.Txn{Changes: changes, NowAll: true},
		Ask: keeperapi.Ask{Why: "test", WaitMS: keeperapi.WaitMaxMS}})
	if err != nil {
		c.t.Fatal(err)
	}
	return a
}

func (c *configured) awaitDrift(reason string) {
	c.t.Helper()
	until(c.t, "the keeper sees the drift "+reason, func() bool {
		_, nodes := c.keepers.Get(c.t, 0, "/v1/nodes")
		return strings.Contains(nodes, `"reason":"`+reason+`"`)
	})
}

func TestOnlyAnUnsetRemovesAnItem(t *testing.T) {
	t.Parallel()
	c, login := startBehindProxy(t)
	f := func(after string, want int) {
		t.Helper()
		q, _ := http.NewRequest("GET", "http://"+c.Client()+"/connect?"+login, nil)
		q.Header.Set("X-Forwarded-For", "192.0.2.1")
		q.Close = true
		r, err := http.DefaultClient.Do(q)
		if err != nil {
			t.Fatal(err)
		}
		r.Body.Close() // an open connection would delay the restarts
		if got := r.StatusCode; got != want {
			t.Fatalf("after %s: status %d, want %d", after, got, want)
		}
	}
	older := c.backup()
	c.set("deny", "192.0.2.1")
	f("a set", 403)
	c.restore(older)
	f("a restore of an older backup", 403)

	withoutContent := c.backup()
	c.keepers = testkeeper.Start(t, 1, nil)
	c.keeper = c.keepers.Client()
	c.restart()
	c.awaitDrift("orphaned")
	f("a connection to empty keepers", 403)
	c.restore(withoutContent)
	c.restart()
	f("a restore and a restart", 403)
	c.Eventually("the node reports the item", func(s *pushdapi.Stats) bool { return s.Follow.Connected && len(s.Follow.Drift) == 1 })
	c.awaitDrift("orphaned")
	c.set("deny", "")
	f("an unset", 200)
	c.restart()
	f("an unset and a restart", 200)
}

func TestNoChangeBringsBackAnExpiredCertificate(t *testing.T) {
	t.Parallel()
	ca := tlstest.New(t)
	valid := ca.Issue(t.TempDir(), "push.example")
	ca.Ago = 2 * time.Hour
	expired := ca.Issue(t.TempDir(), "push.example")
	bundle := func(files tlsfile.Files) string {
		cert, _ := os.ReadFile(files.Cert)
		key, _ := os.ReadFile(files.Key)
		return string(cert) + string(key)
	}
	c := startConfigured(t, func(cfg *testnode.Config) {
		cfg.Listen, cfg.ListenTLS = nil, []string{"127.0.0.1:0"}
		cfg.TLS.Certs, cfg.TLS.Keys = []string{expired.Cert}, []string{expired.Key}
	})
	trust, _ := tlsfile.Client(valid.CA)
	staysValid := func(after string) {
		t.Helper()
		conn, err := tls.Dial("tcp", c.Client(), trust)
		if err != nil {
			t.Fatalf("after %s: %v", after, err)
		}
		conn.Close()
	}
	c.set("certificates", bundle(valid))
	if err := c.try("certificates", ""); !strings.Contains(fmt.Sprint(err), "own files") {
		t.Errorf("an unset that exposes an expired file: %v", err)
	}
	if a := c.force("certificates", bundle(expired)); len(a.Applied.Nacked) != 1 {
		t.Errorf("an emergency change: %+v", a.Applied)
	}
	c.awaitDrift("nacked")
	staysValid("an emergency change")
	c.restart()
	c.Eventually("the node follows its keeper", func(s *pushdapi.Stats) bool { return s.Follow.Connected })
	staysValid("a restart")
	outdated := c.backup()
	c.set("certificates", bundle(valid))
	if a := c.restore(outdated); len(a.SkippedItems) != 1 || a.Result.Changed != 0 {
		t.Errorf("a restore: %+v", a)
	}
	staysValid("a restore")
}
