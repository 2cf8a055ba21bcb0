//go:build integration

package ask_test

import (
	"bytes"
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/pushd/cluster/ask"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
)

func TestLargeAnswerComesFromTheOwnFleet(t *testing.T) {
	t.Parallel()
	s := testnode.StartNATSWith(t, "max_payload: 1024")
	join := func(fleet, name string, answer []byte) *ask.Asker {
		e, err := engine.Open(engine.Config{Node: name, URL: s.URL, Peers: []keeperapi.Peer{{ID: "b"}}, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		e.SetFleet(fleet)
		a := ask.New(name, func(context.Context, string) []byte { return answer })
		end, err := a.Join(e.Transport)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { end(); e.Close(context.Background()) })
		return a
	}
	large := bytes.Repeat([]byte("0123456789"), 1000)
	join("staging", "b", []byte("staging"))
	join("production", "b", large)
	a := join("production", "a", nil)
	for answered, end := 0, time.Now().Add(time.Minute); answered < 20; {
		switch got := a.AskOne(t.Context(), "b", "?"); {
		case bytes.Equal(got, large):
			answered++
		case got != nil || time.Now().After(end):
			t.Fatalf("an answer of %d bytes: %.20q", len(got), got)
		}
	}
}
