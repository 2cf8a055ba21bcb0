package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/pushfleet/pushfleet/internal/settings"
	"github.com/pushfleet/pushfleet/pushd/store/survivor"
)

// extractReplica is a step of pushctl recover, which has stopped the node. dir is relative to stateDir.
func extractReplica(stateDir, dir string) int {
	exit, done := settings.AsOwner("pushd", stateDir, settings.World{Getenv: os.Getenv, Stdout: os.Stdout, Stderr: os.Stderr})
	if done {
		return exit
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	if err := survivor.Extract(context.Background(), filepath.Join(stateDir, "inbox"), filepath.Join(stateDir, dir), log); err != nil {
		fmt.Fprintln(os.Stderr, "pushd:", err)
		return 1
	}
	return 0
}
