package setup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// The ports of a node for other nodes, and for the other replicas of the store.
const (
	linkPort    = "7405"
	replicaPort = "7406"
)

// dialMax limits the test of one port.
const dialMax = 5 * time.Second

func dial(ctx context.Context, address string) error {
	c, err := (&net.Dialer{Timeout: dialMax}).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return c.Close()
}

// isBlocked is false if the host has responded. A node that closes its listener resets the connections in its queue.
func isBlocked(err error) bool {
	return err != nil && !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, syscall.ECONNRESET)
}

// checkFirewall names the blocked ports of the hosts in a join token. It skips a host whose keeper is down. A
// refused connection passes, because a node opens its ports only when it needs them.
func checkFirewall(ctx context.Context, t joinToken) error {
	if t.shadow {
		return nil
	}
	ports := []string{linkPort, replicaPort, keeperapi.RaftPort} // a spare needs them when it takes over
	if t.gateway {
		ports = []string{linkPort}
	}
	blocked := make([]string, len(t.keepers)*len(ports))
	var tests sync.WaitGroup
	for i := range blocked {
		api := t.keepers[i/len(ports)]
		host, _, _ := net.SplitHostPort(api)
		address := net.JoinHostPort(host, ports[i%len(ports)])
		tests.Go(func() { // ends after two dials
			if isBlocked(dial(ctx, address)) && dial(ctx, api) == nil {
				blocked[i] = address
			}
		})
	}
	tests.Wait()
	blocked = slices.DeleteFunc(blocked, func(address string) bool { return address == "" })
	if len(blocked) > 0 {
		return fmt.Errorf("cannot connect to %s: open the firewall between the hosts, then repeat the command with the same token", app.List(blocked, "or"))
	}
	return nil
}
