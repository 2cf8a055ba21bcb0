package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/pushfleet/pushfleet/internal/api/storebackup"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/pushd/store/survivor"
)

// extractReplica is a step of pushctl recover, which has stopped the node. dir is relative to stateDir.
func extractReplica(stateDir, dir, node string) int {
	return asOwnerOf(stateDir, func(ctx context.Context, log *slog.Logger) error {
		return survivor.Extract(ctx, node, filepath.Join(stateDir, "inbox"), filepath.Join(stateDir, dir), log)
	})
}

// exportStore writes a backup of a directory to the standard output, for pushctl store backup --from.
func exportStore(dir string) int {
	return asOwnerOf(dir, func(ctx context.Context, log *slog.Logger) error {
		if _, err := os.Stat(dir); err != nil {
			return err
		}
		scratch, err := os.MkdirTemp(filepath.Dir(filepath.Clean(dir)), "export-")
		if err != nil {
			return fmt.Errorf("the export needs a temporary copy beside the directory: %w", err)
		}
		return survivor.Export(ctx, "", dir, scratch, os.Stdout, log)
	})
}

func asOwnerOf(dir string, work func(context.Context, *slog.Logger) error) int {
	exit, done := settings.AsOwner("pushd", dir, settings.World{Getenv: os.Getenv, Stdout: os.Stdout, Stderr: os.Stderr})
	if done {
		return exit
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := work(ctx, slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})))
	if errors.Is(err, survivor.ErrIncomplete) {
		return storebackup.ExitIncomplete
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "pushd:", err)
		return 1
	}
	return 0
}
