//go:build integration

package ask_test

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/ask"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
)

func TestAsk(t *testing.T) {
	askers := map[string]*ask.Asker{}
	engines := map[string]*engine.Engine{}
	ends := map[string]func(){}
	var peers []keeperapi.Peer
	for _, name := range []string{"a.1", "b", "mute", "gone"} {
		e, err := engine.Open(engine.Config{Node: name, Listen: "127.0.0.1:0", Secret: []byte("secret"), Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		defer e.Close(context.Background())
		engines[name] = e
		peers = append(peers, keeperapi.Peer{ID: name, Address: e.Addr()})
		askers[name] = ask.New(name, func(_ context.Context, question string) []byte {
			if name == "mute" {
				return nil
			}
			return []byte(name + " to " + question)
		})
		end, err := askers[name].Join(e.Transport)
		if err != nil {
			t.Fatal(err)
		}
		ends[name] = sync.OnceFunc(end)
		defer ends[name]()
	}
	f := func(who string, silent ...string) {
		t.Helper()
		engines[who].SetPeers(slices.DeleteFunc(slices.Clone(peers), func(p keeperapi.Peer) bool { return p.ID == who }))
		answers, mute := askers[who].Ask(t.Context(), "who?")
		for name, text := range answers {
			if string(text) != name+" to who?" {
				t.Errorf("%s says %q", name, text)
			}
		}
		if !slices.Equal(mute, silent) || len(answers)+len(mute) != len(peers)-1 {
			t.Errorf("%s hears %v, and not %v, want %v", who, slices.Sorted(maps.Keys(answers)), mute, silent)
		}
	}
	f("a.1", "mute")
	f("b", "mute")
	ends["gone"]() // as a node does; an engine does not wait for its direct connections to close
	if err := engines["gone"].Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	f("b", "gone", "mute")
	peers = peers[:3]
	f("b", "mute")
}
