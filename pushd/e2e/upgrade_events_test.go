//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gobwas/ws/wsutil"
)

// upgradeKeepsEvents changes the program while the back end of an application takes nothing: it is told
// each event later, and of nobody who has stayed.
func upgradeKeepsEvents(t *testing.T, b *builds) {
	type event struct {
		Seq        int
		Type, User string
		Data       int
	}
	var works atomic.Bool
	var mu sync.Mutex
	var told []event
	back := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var in struct{ Data struct{ Events []event } }
		if !works.Load() || json.NewDecoder(r.Body).Decode(&in) != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		for _, e := range in.Data.Events {
			if e.Seq > len(told) { // a request may come twice
				told = append(told, e)
			}
		}
	}))
	defer back.Close()
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret+".shop", []byte("whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	b.put(b.versions[0])
	p := serving(t, launchAt(t, b.installed, "--loops", "2", "--app", "shop="+back.URL, "--events-secret-file", secret))
	ann := dialWS(t, p, "user=shop:ann")
	up := func(n int) {
		t.Helper()
		if err := wsutil.WriteClientText(ann.conn, fmt.Appendf(nil, `{"type":"up","data":%d,"ref":%d}`, n, n)); err != nil {
			t.Fatal(err)
		}
		ann.next(fmt.Sprintf(`"type":"ok","ref":%d`, n))
	}
	up(1)
	b.put(b.versions[1])
	if _, err := p.upgrade(); err != nil {
		t.Fatalf("%v\n%s", err, p.text())
	}
	up(2)
	works.Store(true)
	show := func() string {
		mu.Lock()
		defer mu.Unlock()
		return fmt.Sprint(told)
	}
	eventually(t, "the back end is told all", func() bool {
		return show() == "[{1 node.started  0} {2 user.online shop:ann 0} {3 up shop:ann 1} {4 up shop:ann 2}]"
	}, show)
}
