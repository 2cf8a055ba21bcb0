package follow

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
)

func config() Config {
	r := knob.NewRegistry()
	r.Int(knob.Spec{Name: "queue.messages_max", Unit: "messages"}, 512, 16, 65536)
	return Config{Mode: pushdapi.FollowKeepers, Registry: r, ID: "gw-1", Figures: func() map[string]float64 { return nil },
		Health: func() string { return "serving" }, Log: slog.New(slog.DiscardHandler)}
}

func TestLoad(t *testing.T) {
	got := load(map[string]float64{"conns": 3, "published.10s": 20.1, "queued": 7, "drops.10s": 50.1, "cpu.10s": 38, "users": 2})
	if len(got) != 5 || got["conns"] != 3 || got["published.10s"] != 20.1 || got["queued"] != 7 || got["drops.10s"] != 50.1 || got["cpu"] != 38 {
		t.Errorf("load %v", got)
	}
	if load := load(nil); len(load) != 0 {
		t.Errorf("load of a node that has not looked yet: %v", load)
	}
}

func TestFollowerNeedsAnID(t *testing.T) {
	c := config()
	c.ID = ""
	if _, err := New(c); err == nil || !strings.Contains(err.Error(), "start the session with the keepers") {
		t.Errorf("without an ID: %v", err)
	}
}

func TestRunSaysWhyItCannotFollow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		c := config()
		c.Log = slog.New(slog.NewTextHandler(&log, nil))
		c.Client = keeperapi.NewClient(nil, keeperapi.ClientOptions{})
		f, err := New(c)
		if err != nil {
			t.Fatal(err)
		}
		f.Run(t.Context()) // returns at once: there is no address
		if !strings.Contains(log.String(), "no keeper address") {
			t.Errorf("log:\n%s", log.String())
		}
	})
}

func TestAwaitGivesUpSilentKeepers(t *testing.T) {
	f := func(mode string, want time.Duration) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			c := config()
			c.Mode = mode
			c.Client = keeperapi.NewClient(nil, keeperapi.ClientOptions{})
			follower, err := New(c)
			if err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			follower.Await(t.Context())
			if waited := time.Since(began); waited != want {
				t.Errorf("mode %s: waited %s, want %s", mode, waited, want)
			}
		})
	}
	f(pushdapi.FollowKeepers, time.Second)
	f(pushdapi.FollowEmbedded, 10*time.Second)
}
