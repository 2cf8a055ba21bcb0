package converge

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/pushd/control/config"
)

func TestOnlyWorkingSettingsBecomePermanent(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "pushd.toml")
	if err := os.WriteFile(file, []byte("presence.groups = ['file']"), 0o600); err != nil {
		t.Fatal(err)
	}
	var item []byte
	var failure error
	var revision uint64
	upgrades := 0
	start := func(want string) *Settings {
		t.Helper()
		cfg, ok, _ := config.Command([]string{"--config", file, "--state-dir", dir, "--cors-allow-origins", "*"},
			settings.World{Getenv: func(string) string { return "" }, ReadFile: os.ReadFile, Stderr: t.Output()}, nil)
		if !ok || !slices.Equal(cfg.Presence, []string{want}) {
			t.Fatalf("the node starts with %v, want %s", cfg.Presence, want)
		}
		return New(Config{Node: &cfg, Log: slog.New(slog.DiscardHandler), Delay: func() time.Duration { return 0 },
			CheckListeners: func(*config.Config) error { return nil },
			Item:           func() ([]byte, uint64) { return item, revision },
			Upgrade: func() error {
				upgrades++
				return failure
			}})
	}
	f := func(s *Settings, text string, wantUpgrades int, problem bool) {
		t.Helper()
		item = []byte(text)
		revision++
		s.check()
		load := map[string]float64{}
		s.AddProgress(load)
		applied, failed := load[pushdapi.LoadSettingsApplied] == float64(revision), load[pushdapi.LoadSettingsFailed] == float64(revision)
		if applied != (!problem && !s.handedOver) || failed != problem { // only the successor can confirm an upgrade
			t.Errorf("%s: progress %v at revision %d", text, load, revision)
		}
		if upgrades != wantUpgrades || (s.Problem() != nil) != problem {
			t.Fatalf("%s: %d upgrades, problem %v", text, upgrades, s.Problem())
		}
	}
	stopped := make(chan struct{})
	close(stopped)

	s := start("file")
	f(s, "cors.allow_origins = ['https://a.test']", 0, false) // the flag wins
	overridden := func(want float64) {
		t.Helper()
		load := map[string]float64{}
		if s.AddProgress(load); load[pushdapi.LoadSettingsOverridden] != want {
			t.Errorf("the load is %v, want %v overridden settings", load, want)
		}
	}
	overridden(1)
	f(s, "cors.allow_origins = ['*']", 0, false)
	overridden(0)
	f(s, "listen = ['nonsense']", 0, true)
	f(s, "presence.groups = ['good']", 1, false)
	start("good").Run(stopped)

	s = start("good")
	failure = errors.New("the port is taken")
	f(s, "presence.groups = ['bad']", 2, true)
	f(s, "presence.groups = ['bad']", 2, true)
	start("good") // after a crash
	s.leaveForRestart()
	start("bad") // and never serves
	failure = nil
	f(start("good"), "", 3, false)
	start("file")
}
