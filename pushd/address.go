package main

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/timing/pulse"
	"github.com/pushfleet/pushfleet/pushd/control/config"
)

// addressEvery is how often a gateway checks its address. Two checks in a row must agree on a change.
const addressEvery = 5 * time.Second

// followAddress makes a gateway advertise the IP address that its machine has now. The returned channel is closed if
// that changes later, as when the network comes up after the node.
func followAddress(ctx context.Context, cfg *config.Config, log *slog.Logger) <-chan struct{} {
	configured, port, err := net.SplitHostPort(cfg.API.Advertise)
	if err != nil || !cfg.JoinedGateway() || cfg.Fleet.Advertise != configured {
		return nil
	}
	host := identity.Dir(cfg.Keeper.IdentityDir)
	if err := host.NoteOwnAddress(configured); err != nil {
		log.Warn("cannot record this gateway's address, so a new address will need pushctl readdress", "err", err)
	}
	inUse := cmp.Or(host.CurrentAddress(configured), configured)
	if inUse != configured {
		log.Info("this gateway has a new address", "configured", configured, "address", inUse)
		cfg.MovedTo = inUse
		cfg.Fleet.Advertise = inUse
		cfg.API.Advertise = net.JoinHostPort(inUse, port)
	}
	moved := make(chan struct{})
	go func() { // ends with ctx
		for previous := inUse; ; {
			select {
			case <-ctx.Done():
				return
			case <-pulse.After(addressEvery):
			}
			current := cmp.Or(host.CurrentAddress(configured), inUse)
			if current != inUse && current == previous {
				log.Warn("this gateway restarts, because its address has changed", "from", inUse, "to", current)
				close(moved)
				return
			}
			previous = current
		}
	}()
	return moved
}
