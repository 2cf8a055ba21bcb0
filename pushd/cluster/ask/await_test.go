package ask_test

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/ask"
	"github.com/pushfleet/pushfleet/pushd/engine"
)

func TestAskWithoutLinks(t *testing.T) {
	f := func(expected []string, wait bool, want time.Duration) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			a, begin := ask.New("a", nil), time.Now()
			a.Expected = func() ([]string, bool) { return expected, wait }
			_, silent := a.Ask(t.Context(), "?")
			if took := time.Since(begin).Truncate(100 * time.Millisecond); !slices.Equal(silent, expected) || took != want {
				t.Errorf("silent nodes %v after %v, want %v after %v", silent, took, expected, want)
			}
		})
	}
	f(nil, true, 0) // a lone node
	f([]string{"b", "c"}, true, 2*time.Second)
	f([]string{"b", "c"}, false, 0) // a node that is leaving
}

func TestAskWaitsForTheLinks(t *testing.T) {
	join := func(name string) (*ask.Asker, *engine.Engine) {
		e, err := engine.Open(engine.Config{Node: name, Listen: "127.0.0.1:0", Secret: []byte("secret"), Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		a := ask.New(name, func(context.Context, string) []byte { return []byte(name) })
		end, err := a.Join(e)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { end(); e.Close(context.Background()) })
		return a, e
	}
	a, own := join("a")
	_, other := join("b")
	f := func(question func() []byte) {
		t.Helper()
		for end := time.Now().Add(time.Minute); time.Now().Before(end); { // a busy machine may miss the time limits
			own.SetPeers(nil)
			polls := 0
			a.Expected = func() ([]string, bool) {
				if polls++; polls == 3 {
					own.SetPeers([]keeperapi.Peer{{ID: "b", Address: other.Addr()}})
				}
				return []string{"b"}, true
			}
			if string(question()) == "b" {
				return
			}
		}
		t.Error("no answer from a node that was linked during the question")
	}
	f(func() []byte { answers, _ := a.Ask(t.Context(), "?"); return answers["b"] })
	f(func() []byte { return a.AskOne(t.Context(), "b", "?") })
}
