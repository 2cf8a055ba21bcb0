package membership

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/agent"
	"github.com/pushfleet/pushfleet/pushd/cluster/address"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/storelife"
)

// system has the effects of a Member on its machine. The simulator replaces them, and the interfaces below.
type system struct {
	open    func(context.Context, engine.Config) (*engine.Engine, replica, error)
	recover func(*engine.Recovery, context.Context, engine.Config) error
	reserve func(at address.Endpoint, host, last string, inherited bool, log *slog.Logger) (*address.Reservation, error)
	dial    func(ctx context.Context, network, address string) (net.Conn, error)
	spawn   func(work func())
}

func realSystem() system {
	open := func(ctx context.Context, cfg engine.Config) (*engine.Engine, replica, error) {
		e, err := engine.OpenContext(ctx, cfg)
		return e, e, err
	}
	return system{open: open, recover: (*engine.Recovery).Run, reserve: address.Endpoint.Reserve,
		dial: (&net.Dialer{Timeout: dialEvery}).DialContext, spawn: func(work func()) { go work() }}
}

// replica is the open store; see engine.Engine.
type replica interface {
	CanBeRebuilt(context.Context) bool
	DamageCount() uint64
	Close(context.Context) error
}

// storeFiles is the store's directory; see engine.Store. The last four methods need a closed store.
type storeFiles interface {
	Contents() engine.Contents
	Label() (storelife.Label, error)
	SetLabel(storelife.Label) error
	BeginGrowth(storelife.Label) error
	StartEmpty(label storelife.Label, replica bool) (kept []string, err error)
	ContinueAlone(context.Context) error
	WrittenSince(context.Context, time.Time, *slog.Logger) ([]string, error)
}

// session is the session with the keepers; see follow.Follower.
type session interface {
	Announce(edit func(*keeperapi.Peer))
	MoveTo(address, copies string)
	Session() agent.State
	State() pushdapi.Follow
}

// peerList is the keepers' last list of nodes; see follow.Peers.
type peerList interface {
	Others() (*keeperapi.Peers, <-chan struct{})
	Known() (me keeperapi.Peer, secret string)
	Last() (address, copies string)
	Describe(edit func(*keeperapi.Peer))
	Read()
}
