//go:build integration

package ask_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/ask"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
)

func TestAskWaitsForTheLinks(t *testing.T) {
	join := func(name string) (*ask.Asker, *engine.Engine) {
		e, err := engine.Open(engine.Config{Node: name, Listen: "127.0.0.1:0", Secret: []byte("secret"), Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		a := ask.New(name, func(context.Context, string) []byte { return []byte(name) })
		end, err := a.Join(e.Transport)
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
