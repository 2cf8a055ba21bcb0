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

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/system/durable"
)

const (
	startWait     = time.Second     // for the keepers' responses, while a start waits for them
	replacedEvery = 3 * time.Second // between later requests
	replacedWait  = 5 * time.Second // for the responses to those
)

// ErrReplaced means that the host must not serve: with another replaced host, it would form a second fleet.
var ErrReplaced = errors.New("this host was replaced by pushctl recover or a restore, and the fleet has continued without it; " +
	"to rejoin, run pushctl invite in the fleet and pushctl join TOKEN here, which keeps the old files")

// ErrRemoved means that the fleet refuses the host. Unlike a replaced host, it may first send its clients away.
var ErrRemoved = errors.New("this host was removed from the fleet by pushctl nodes remove, or is a gateway whose join token was revoked; " +
	"to rejoin, run pushctl invite (for a gateway, with --gateway) in the fleet and pushctl join TOKEN here, which keeps the old files")

// removedText is the content of ReplacedFile for ErrRemoved.
const removedText = "removed\n"

// markRemoved keeps an existing marker, because ErrReplaced is more urgent.
func (d Dir) markRemoved() error {
	if _, err := os.Stat(d.Path(ReplacedFile)); err == nil {
		return nil
	}
	return durable.WriteFile(d.Path(ReplacedFile), []byte(removedText), 0o600)
}

// CheckReplaced returns ErrReplaced if a keeper says so within a second, or has ever said so, and ErrRemoved if a
// Renewer has learned of the host's removal, or ErrCopy after MarkCopy. Otherwise, and for an empty Dir, it returns nil.
func (d Dir) CheckReplaced(ctx context.Context) error {
	clients := keeperClients{}
	defer clients.keepOnly(nil)
	return d.checkReplaced(ctx, clients, false, startWait)
}

// ReplacedAt reports whether a keeper with a certificate from the host's CA says that the host with a token hash is replaced.
func (d Dir) ReplacedAt(ctx context.Context, address, hash string) bool {
	clients := keeperClients{}
	defer clients.keepOnly(nil)
	c, err := clients.get(d, address)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, formerWait)
	defer cancel()
	response, err := c.Replaced(ctx, hash)
	return err == nil && response.Replaced
}

// WatchReplaced calls stop with an error of CheckReplaced. It returns then, or when ctx ends. part is
// keeperapi.PartNode or PartKeeper. Only nodes stop in a fleet that is superseded, because they learn it from its keepers.
func (d Dir) WatchReplaced(ctx context.Context, part string, stop func(error)) {
	clients := keeperClients{}
	defer clients.keepOnly(nil)
	for d != "" {
		select {
		case <-ctx.Done():
			return
		case <-time.After(replacedEvery):
		}
		if err := d.checkReplaced(ctx, clients, part == keeperapi.PartNode, replacedWait); err != nil {
			stop(err)
			return
		}
	}
}

func (d Dir) checkReplaced(ctx context.Context, clients keeperClients, node bool, wait time.Duration) error {
	if d == "" {
		return nil
	}
	var known error
	if text, err := os.ReadFile(d.Path(ReplacedFile)); string(text) == removedText {
		known = ErrRemoved // a recovery removes hosts too, so the keepers are still asked
	} else if string(text) == copyText {
		return d.copyError()
	} else if err == nil {
		return ErrReplaced
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	if !d.askKeepers(ctx, clients, node) {
		return known
	}
	if err := durable.WriteFile(d.Path(ReplacedFile), nil, 0o600); err != nil {
		return fmt.Errorf("%w (cannot record this: %w)", ErrReplaced, err)
	}
	return ErrReplaced
}

// askKeepers asks every keeper, because one that was replaced too knows nothing of the recovery.
func (d Dir) askKeepers(ctx context.Context, clients keeperClients, node bool) (replaced bool) {
	token, err := os.ReadFile(d.Path(TokenFile))
	if err != nil {
		return false
	}
	type response struct {
		address  string
		replaced bool
		err      error
	}
	others, hash := d.keepersToAsk(node), keeperapi.HashToken(strings.TrimSpace(string(token)))
	responses := make(chan response, len(others))
	for _, address := range others {
		c, err := clients.get(d, address)
		if err != nil {
			return false
		}
		go func() { // ends with ctx
			r, err := c.Replaced(ctx, hash)
			responses <- response{address, r.Replaced || node && r.Superseded, err}
		}()
	}
	var working []string
	for range others {
		switch r := <-responses; {
		case r.err != nil:
		case r.replaced:
			return true
		default:
			working = append(working, r.address)
		}
	}
	clients.keepOnly(working)
	return false
}

// keepersToAsk returns nothing on a host without a keeper, because a recovery replaces only hosts with keepers.
// own includes the host's own keeper.
func (d Dir) keepersToAsk(own bool) []string {
	state, _ := d.State() // NewRenewer reports the error
	others := slices.DeleteFunc(slices.Clone(state.Keepers), func(address string) bool {
		host, _, _ := net.SplitHostPort(address)
		return d.Covers(host)
	})
	if len(others) == len(state.Keepers) {
		return nil
	}
	if own {
		return state.Keepers
	}
	return others
}

// keeperClients has a client for each address, which saves a TLS handshake for every request.
type keeperClients map[string]*keeperapi.Client

// get returns a client that believes only a server with a keeper's certificate from the host's CA. A recovery
// rotates the CA, but the old CA signs the new one (pki.Bridge).
func (k keeperClients) get(d Dir, address string) (*keeperapi.Client, error) {
	if k[address] == nil {
		secure, err := tlsfile.Client(d.Path(CAFile))
		if err != nil {
			return nil, err
		}
		secure.ServerName = pki.KeeperName
		k[address] = keeperapi.NewClient([]string{"https://" + address}, keeperapi.ClientOptions{TLS: secure})
	}
	return k[address], nil
}

func (k keeperClients) keepOnly(addresses []string) {
	for address, c := range k {
		if !slices.Contains(addresses, address) {
			c.Close()
			delete(k, address)
		}
	}
}
