package identity

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/durable"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pki"
	"github.com/pushfleet/pushfleet/internal/tlsfile"
)

const (
	startWait     = time.Second     // for the keepers' responses, while a start waits for them
	replacedEvery = 3 * time.Second // between later requests
	replacedWait  = 5 * time.Second // for the responses to those
)

// ErrReplaced means that the host must not serve: with another replaced host, it would form a second fleet.
var ErrReplaced = errors.New("this host was replaced by pushctl recover, and the fleet has continued without it; " +
	"to rejoin, run pushctl invite in the fleet and pushctl join TOKEN here, which keeps the old files")

// CheckReplaced returns ErrReplaced if a keeper says so within a second, or has ever said so. Otherwise, and for
// an empty Dir, it returns nil.
func (d Dir) CheckReplaced(ctx context.Context) error { return d.checkReplaced(ctx, startWait) }

// WatchReplaced calls stop with ErrReplaced once the host is replaced. It returns then, or when ctx ends.
func (d Dir) WatchReplaced(ctx context.Context, stop func(error)) {
	for d != "" {
		select {
		case <-ctx.Done():
			return
		case <-time.After(replacedEvery):
		}
		if err := d.checkReplaced(ctx, replacedWait); err != nil {
			stop(err)
			return
		}
	}
}

func (d Dir) checkReplaced(ctx context.Context, wait time.Duration) error {
	if d == "" {
		return nil
	}
	if _, err := os.Stat(d.Path(ReplacedFile)); err == nil {
		return ErrReplaced
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	// Every keeper is asked, because a keeper that was replaced too knows nothing of the recovery.
	others := d.otherKeepers()
	responses := make(chan bool, len(others))
	for _, address := range others {
		go func() { responses <- d.saysReplaced(ctx, address) }() // ends with ctx
	}
	for range others {
		if !<-responses {
			continue
		}
		if err := durable.WriteFile(d.Path(ReplacedFile), nil, 0o600); err != nil {
			return fmt.Errorf("%w (cannot record this: %w)", ErrReplaced, err)
		}
		return ErrReplaced
	}
	return nil
}

// otherKeepers returns nothing on a host without a keeper, because a recovery replaces only hosts with keepers.
func (d Dir) otherKeepers() []string {
	state, _ := d.State() // NewRenewer reports the error
	others := slices.DeleteFunc(slices.Clone(state.Keepers), func(address string) bool {
		host, _, _ := net.SplitHostPort(address)
		return d.Covers(host)
	})
	if len(others) == len(state.Keepers) {
		return nil
	}
	return others
}

// saysReplaced believes only a server that has a keeper's certificate from the host's CA. A recovery rotates
// the CA, but the old CA signs the new one (pki.Bridge).
func (d Dir) saysReplaced(ctx context.Context, address string) bool {
	token, err := os.ReadFile(d.Path(TokenFile))
	if err != nil {
		return false
	}
	secure, err := tlsfile.Client(d.Path(CAFile))
	if err != nil {
		return false
	}
	secure.ServerName = pki.KeeperName
	c := keeperapi.NewClient([]string{"https://" + address}, keeperapi.ClientOptions{TLS: secure})
	defer c.Close()
	replaced, err := c.Replaced(ctx, keeperapi.HashToken(strings.TrimSpace(string(token))))
	return err == nil && replaced
}
