// Package converge applies the start settings that the keepers distribute. A node reads them only when it starts,
// so a change is applied by a live upgrade. A version becomes permanent only after a process has served with it.
package converge

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/internal/timing/pulse"
	"github.com/pushfleet/pushfleet/pushd/control/config"
)

const (
	checkEvery = 250 * time.Millisecond
	retryAfter = time.Minute
)

// errListener marks a failure that a restart does not repair.
var errListener = errors.New("a listener is unavailable")

// Config is what a Settings needs.
type Config struct {
	Node *config.Config // its FleetSettings.Reload must be set
	// Item returns the item's content, or nil if it is unset, as of a revision. That is 0 without a session with the keepers.
	Item func() (text []byte, revision uint64)
	// Delay returns how long this node waits after a change, so that the nodes take turns.
	Delay func() time.Duration
	// CheckListeners returns an error if even a restart could not bind the listeners of next.
	CheckListeners func(next *config.Config) error
	// Upgrade replaces the process.
	Upgrade func() error
	Log     *slog.Logger
}

// Settings keeps a node's start settings current. Problem, Adopted, AddProgress, Check and Warnings may be called from any goroutine.
type Settings struct {
	c       Config
	problem atomic.Pointer[pushdapi.Problem]
	adopted atomic.Pointer[config.Config] // see Adopted

	appliedAt, failedAt atomic.Uint64 // revisions

	// These belong to Run.
	initial         []byte // from pushctl init or join, until the item is set
	applied, wanted []byte
	dueAt           time.Time
	handedOver      bool
}

// New deletes the version that this process is trying, so that a failed start is not repeated with it.
func New(c Config) *Settings {
	s := &Settings{c: c, applied: c.Node.FleetSettings.Text, wanted: c.Node.FleetSettings.Text}
	s.initial, _ = os.ReadFile(c.Node.InitialSettingsPath()) // most nodes have none
	s.remove(s.path(config.NextSettingsFile))
	return s
}

// Problem returns why the settings are not in force, or nil. s may be nil.
func (s *Settings) Problem() *pushdapi.Problem {
	if s == nil {
		return nil
	}
	return s.problem.Load()
}

// Adopted returns the configuration with the last version that needed no upgrade, or nil. s may be nil.
func (s *Settings) Adopted() *config.Config {
	if s == nil {
		return nil
	}
	return s.adopted.Load()
}

// AddProgress adds to a node's load how far its settings have followed the keepers. s may be nil.
func (s *Settings) AddProgress(load map[string]float64) {
	if s == nil {
		return
	}
	load[pushdapi.LoadSettingsApplied] = float64(s.appliedAt.Load())
	if failed := s.failedAt.Load(); failed > s.appliedAt.Load() {
		load[pushdapi.LoadSettingsFailed] = float64(failed)
	}
	if count := cmp.Or(s.Adopted(), s.c.Node).CountOverridden(); count > 0 {
		load[pushdapi.LoadSettingsOverridden] = float64(count)
	}
}

// Run applies changes until stop is closed or another process has taken over. Call it once the node serves.
func (s *Settings) Run(stop <-chan struct{}) {
	s.report(s.keep(s.applied))
	for due := time.After(checkEvery); !s.handedOver; due = pulse.After(checkEvery) {
		select {
		case <-stop:
			s.leaveForRestart()
			return
		case <-due:
			s.check()
		}
	}
}

func (s *Settings) check() {
	text, revision := s.c.Item()
	if revision == 0 {
		return
	}
	if text == nil {
		text = s.initial
	} else if s.initial != nil {
		s.remove(s.c.Node.InitialSettingsPath())
		s.initial = nil
	}
	if !bytes.Equal(text, s.wanted) {
		s.wanted = text
		s.dueAt = time.Now().Add(s.c.Delay())
		s.report(nil)
	}
	if !bytes.Equal(s.wanted, s.applied) && !time.Now().Before(s.dueAt) {
		s.report(s.apply())
		s.dueAt = time.Now().Add(retryAfter)
	}
	if bytes.Equal(s.wanted, s.applied) {
		s.appliedAt.Store(revision)
	} else if s.Problem() != nil {
		s.failedAt.Store(revision)
	}
}

func (s *Settings) apply() error {
	next, err := s.c.Node.FleetSettings.Reload(s.wanted)
	if err != nil {
		return err
	}
	if s.c.Node.SameFleetSettings(&next) {
		s.adopted.Store(&next)
		return s.keep(s.wanted)
	}
	if err := s.c.CheckListeners(&next); err != nil {
		return fmt.Errorf("%w: %w", errListener, err)
	}
	if err := s.writeNext(); err != nil {
		return err
	}
	if err := s.c.Upgrade(); err != nil {
		s.remove(s.path(config.NextSettingsFile))
		return err
	}
	s.handedOver = true
	return nil
}

// keep makes a version the one for later starts.
func (s *Settings) keep(text []byte) error {
	saved, _ := os.ReadFile(s.path(config.SettingsFile))
	if !bytes.Equal(saved, text) {
		if err := durable.WriteFile(s.path(config.SettingsFile), text, 0o600); err != nil {
			return err
		}
	}
	s.applied = text
	return nil
}

// leaveForRestart lets the next start try a valid version that no live upgrade has applied.
func (s *Settings) leaveForRestart() {
	if bytes.Equal(s.wanted, s.applied) {
		return
	}
	next, err := s.c.Node.FleetSettings.Reload(s.wanted)
	if err == nil {
		err = s.c.CheckListeners(&next)
	}
	if err == nil {
		s.report(s.writeNext())
	}
}

func (s *Settings) writeNext() error {
	return durable.WriteFile(s.path(config.NextSettingsFile), s.wanted, 0o600)
}

func (s *Settings) report(err error) {
	if err == nil {
		s.problem.Store(nil)
		return
	}
	s.c.Log.Error("cannot apply the fleet's settings", "err", err)
	action := "run pushctl restart --all, or pushctl config rollback settings"
	if errors.Is(err, errListener) {
		action = "free that address, or change it with pushctl config set settings --merge"
	}
	s.problem.Store(&pushdapi.Problem{Code: pushdapi.ProblemSettingsPending,
		Message: fmt.Sprintf("cannot apply the fleet's settings while running: %s; %s", err, action)})
}

func (s *Settings) path(file string) string { return filepath.Join(s.c.Node.StateDir, file) }

func (s *Settings) remove(path string) {
	if err := os.RemoveAll(path); err != nil {
		s.c.Log.Warn("cannot delete an old copy of the fleet's settings", "err", err)
	}
}
