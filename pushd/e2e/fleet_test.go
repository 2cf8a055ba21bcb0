//go:build e2e

package e2e

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
)

// TestUpgradeKeepsTheEngine where it is, so that other nodes are back after a moment, and
// what is published meanwhile reaches their users.
func TestUpgradeKeepsTheEngine(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	b := newBuilds(t)
	start := func(name, program string, more ...string) (*process, string) {
		dir := shortDir(t)
		return serving(t, launchAt(t, program, slices.Concat([]string{"--node-name", name, "--state-dir", dir, "--admin-socket", filepath.Join(dir, "admin.sock"),
			"--keeper", keepers.Addresses()[0], "--fleet", "127.0.0.1:0"}, more)...)), dir
	}
	p, dir := start("gw-1", b.installed, "--inbox", "1")
	other, _ := start("gw-2", b.installed)
	dial(t, other, "user=bob&proto=stream").opened()
	sent := func() bool {
		r, err := p.API.Send(t.Context(), pushdapi.Send{User: "bob", Data: []byte("1")})
		if err != nil || r.Delivered != 1 {
			t.Logf("to a user on the other node: %+v, %v", r, err)
		}
		return err == nil && r.Delivered == 1
	}
	eventually(t, "nodes pass messages on", sent)
	at := func() string {
		s, err := p.API.Stats(t.Context())
		if err != nil || s.Engine == nil {
			return ""
		}
		return s.Engine.Address
	}
	eventually(t, "the engine is open", func() bool { return at() != "" })
	var told keeperapi.Peers
	text, err := os.ReadFile(filepath.Join(dir, "fleet.json"))
	if err == nil {
		err = json.Unmarshal(text, &told)
	}
	if err != nil {
		t.Fatal(err)
	}
	e, err := engine.Open(engine.Config{Node: "test", Secret: []byte(told.Secret), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close(t.Context())
	address := at()
	c, err := e.Dial(keeperapi.Peer{Address: address})
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the engine is reached", c.IsConnected)

	for range 3 {
		b.install()
		ended, gap := make(chan struct{}), make(chan time.Duration)
		go func() { // ends with ended
			last, longest := time.Now(), time.Duration(0)
			for {
				if !sent() {
					t.Error("a message did not arrive")
				}
				if c.Publish("test", nil) == nil && c.FlushTimeout(10*time.Second) == nil {
					longest = max(longest, time.Since(last))
					last = time.Now()
				}
				select {
				case <-ended:
					gap <- longest
					return
				case <-time.After(time.Millisecond):
				}
			}
		}()
		if _, err := p.upgrade(); err != nil {
			t.Fatalf("%v\n%s", err, p.text())
		}
		begin := time.Now()
		eventually(t, "the engine is where it was", func() bool { return at() == address && c.Flush() == nil })
		took := time.Since(begin)
		close(ended)
		t.Logf("another node waited %s; %s after the switch all was well", <-gap, took)
	}
}
