package converge

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/pushd/control/config"
)

func TestNewHostStartsWithoutUnavailableListeners(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "pushd.toml")
	item := []byte("listen = ['127.0.0.1:81', '127.0.0.1:82', '127.0.0.1:83']\npresence.groups = ['kept']")
	if err := errors.Join(os.WriteFile(file, nil, 0o600), os.WriteFile(filepath.Join(dir, config.NextSettingsFile), item, 0o600)); err != nil {
		t.Fatal(err)
	}
	start := func(want ...string) *Settings {
		t.Helper()
		cfg, ok, _ := config.Command([]string{"--config", file, "--state-dir", dir},
			settings.World{Getenv: func(string) string { return "" }, ReadFile: os.ReadFile, Stderr: t.Output()}, nil)
		if !ok || !slices.Equal(cfg.Listen, want) || len(cfg.Presence) != 1 {
			t.Fatalf("the node starts with %v and %v, want %v", cfg.Listen, cfg.Presence, want)
		}
		s := New(Config{Node: &cfg, Log: slog.New(slog.DiscardHandler), Delay: func() time.Duration { return 0 },
			Item:           func() ([]byte, uint64) { return item, 1 },
			CheckListeners: func(*config.Config) error { return errors.New("in use") }})
		s.initial = item
		return s
	}
	s := start("127.0.0.1:81", "127.0.0.1:82", "127.0.0.1:83")
	addresses := config.AddrPorts(s.c.Node.Listen)
	s.PostponeListener(addresses[0])
	start(spareListener, "127.0.0.1:82", "127.0.0.1:83").PostponeListener(addresses[1])

	working := []string{spareListener, spareListener, "127.0.0.1:83"}
	s = start(working...)
	s.check()
	if p := s.Problem(); p == nil || strings.Contains(p.Message, "restart") {
		t.Fatalf("got %v, want a problem that does not advise a restart", p)
	}
	stopped := make(chan struct{})
	close(stopped)
	s.Run(stopped)
	start(working...).PostponeListener(addresses[2]) // has no effect once the host has served
	start(working...)
}
