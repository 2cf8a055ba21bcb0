//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
)

// pusherApps returns the flags for the application of the Pusher tests. more is further lines of its table.
func pusherApps(t testing.TB, more string) []string {
	file := filepath.Join(t.TempDir(), "pusher.toml")
	text := "[shop]\nid = '1001'\nkey = 'shop-key'\nsecrets = ['7ad3773142a6692b25b8']\nclient_events = true\n" + more
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return []string{"--app", "shop", "--pusher-apps", file}
}

// TestPusherSDKs runs pusher.mjs, which uses the unmodified packages pusher-js, laravel-echo and pusher, against
// three nodes. The script reads the webhooks, upgrades nodes and kills a node through a server of this test.
func TestPusherSDKs(t *testing.T) {
	t.Parallel()
	node := tool(t, "node")
	modules(t)
	var (
		mu    sync.Mutex
		hooks = []map[string]any{}
		nodes []*process
	)
	mux := http.NewServeMux()
	mux.HandleFunc("POST /hook", func(_ http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			hooks = append(hooks, map[string]any{"rawBody": string(body), "headers": map[string]string{"content-type": r.Header.Get("Content-Type"),
				"x-pusher-key": r.Header.Get("X-Pusher-Key"), "x-pusher-signature": r.Header.Get("X-Pusher-Signature")}})
		}
	})
	mux.HandleFunc("GET /hooks", func(w http.ResponseWriter, _ *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		_ = json.NewEncoder(w).Encode(hooks)
	})
	mux.HandleFunc("POST /{action}/{node}", func(w http.ResponseWriter, r *http.Request) {
		i, _ := strconv.Atoi(r.PathValue("node"))
		mu.Lock()
		p := nodes[i]
		mu.Unlock()
		var err error
		if r.PathValue("action") == "kill" {
			p.killed, err = true, p.Cmd.Process.Kill()
		} else if _, err = p.upgrade(); err == nil {
			eventually(t, "the fleet is whole after the upgrade", func() bool { return allAnswer(t, nodes) })
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
	control := httptest.NewServer(mux)
	t.Cleanup(control.Close)

	keepers := testkeeper.Start(t, 1, nil)
	flags := slices.Concat(pusherApps(t, fmt.Sprintf("webhook_url = '%s/hook'\n", control.URL)), []string{"--keeper", keepers.Addresses()[0], "--fleet", "127.0.0.1:0", "--loops", "2"})
	var addresses []map[string]string
	for i := range 3 {
		p := startPushd(t, append(slices.Clip(flags), "--node-name", fmt.Sprint("gw-", i))...)
		mu.Lock()
		nodes = append(nodes, p)
		mu.Unlock()
		addresses = append(addresses, map[string]string{"clients": p.client[0], "api": p.private})
	}
	eventually(t, "the nodes are linked", func() bool { return allAnswer(t, nodes) })

	list, _ := json.Marshal(addresses)
	ctx, cancel := context.WithTimeout(t.Context(), 10*patience)
	defer cancel()
	out, err := exec.CommandContext(ctx, node, "--test-reporter=spec", "--test-force-exit", "pusher.mjs", control.URL, string(list)).CombinedOutput()
	if t.Logf("%s", out); err != nil {
		t.Errorf("pusher.mjs: %v", err)
	}
}

// allAnswer reports whether each node has working links to all others.
func allAnswer(t *testing.T, nodes []*process) bool {
	for _, p := range nodes {
		s, err := p.API.Stats(t.Context())
		if err != nil || len(s.Links) != len(nodes)-1 || slices.ContainsFunc(s.Links, func(l pushdapi.Link) bool { return l.Silent }) {
			return false
		}
		if u, err := p.API.User(t.Context(), "nobody"); err != nil || len(u.UnansweredNodes) > 0 {
			return false
		}
	}
	return true
}
