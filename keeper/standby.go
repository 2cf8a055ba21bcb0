package main

import (
	"context"
	"log/slog"
	"os/signal"
	"syscall"
	"time"

	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/system/daemon"
)

// standBy waits on a spare host until the host has the keeper's role. A signal ends it with context.Canceled.
func standBy(host identity.Dir, notify *daemon.Notifier, log *slog.Logger) error {
	if !host.OnStandby() {
		return nil
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	signal.Ignore(syscall.SIGHUP)
	const status = "on standby: this host takes over when the fleet needs another keeper"
	log.Info(status)
	notify.Status(status)
	notify.Ready()
	done := make(chan error, 1)
	go func() { done <- host.AwaitRole(ctx, log) }() // ends with ctx
	for {
		notify.Watchdog()
		select {
		case err := <-done:
			return err
		case <-time.After(max(time.Second, notify.WatchdogInterval()/2)):
		}
	}
}
