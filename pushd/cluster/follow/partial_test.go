package follow

import (
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/view"
)

func TestPartialListsDoNotRuleOutAStore(t *testing.T) {
	second := func() time.Duration { return time.Second }
	v := view.New(view.Config{Self: "me", Now: second, Silence: second})
	p := NewPeers(filepath.Join(t.TempDir(), "fleet.json"), keeperapi.Peer{ID: "me"}, func(f func(*view.View)) { f(v) }, slog.New(slog.DiscardHandler))
	take := func(partial bool, stores map[string]string, wantPartial bool, wantStores int) {
		t.Helper()
		p.Take(keeperapi.Peers{Secret: "secret", Partial: partial, Stores: stores})
		if got, _ := p.Others(); got.Partial != wantPartial || len(got.Stores) != wantStores {
			t.Fatalf("got %+v, want partial %t and %d stores", got, wantPartial, wantStores)
		}
	}
	take(true, nil, true, 0)
	take(true, nil, true, 0)
	take(false, nil, false, 0)
	take(false, map[string]string{"store": ""}, false, 1)
	take(true, nil, false, 1) // a new leader
	take(false, nil, false, 0)
}
