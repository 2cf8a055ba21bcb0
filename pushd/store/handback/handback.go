// Package handback returns inbox.messages_max to the NATS server when a node of release 0.6.0 or earlier appears, or is
// about to. Such a node deletes no surplus messages, so a busy room would push all other messages out of the store.
// Package provision takes the limit over again once all nodes can apply it.
package handback

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store/cleaner"
	"github.com/pushfleet/pushfleet/pushd/store/msglog"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// gatewaysPerPoll limits the requests in a large fleet. An older gateway is not urgent, because the store nodes clean.
const gatewaysPerPoll = 16

// Config is the input of New. All fields are required.
type Config struct {
	Client      *streams.Client
	Log         *msglog.Log
	Cleaner     *cleaner.Cleaner
	Provisioner *provision.Provisioner
	// Peers returns the other nodes.
	Peers func() (storeNodes, gateways []string)
	// Responds reports whether a node of any release uses the shard now. A node must begin to respond after it has
	// called Cleaner.Serve.
	Responds func(ctx context.Context, node string) bool
}

// Handback works for a node with a replica of an embedded store. Its methods may be called from any goroutine.
type Handback struct {
	c       Config
	failure atomic.Pointer[error] // of the last attempt of Run
}

// New returns a Handback.
func New(c Config) *Handback { return &Handback{c: c} }

// Run looks for older nodes while this node cleans the shard, until ctx is done.
func (h *Handback) Run(ctx context.Context) {
	for ; ctx.Err() == nil; streams.Sleep(ctx, streams.PollInterval) {
		var failure *error
		if node := h.olderNode(ctx); node != "" {
			if err := h.returnLimit(ctx); err != nil {
				failure = new(fmt.Errorf("%s needs the NATS server to apply inbox.messages_max, and this node keeps trying to arrange that: %w", node, err))
			}
		}
		h.failure.Store(failure)
	}
}

// Failure returns why the limit is still with the nodes although one of them cannot apply it, or nil.
func (h *Handback) Failure() error {
	if err := h.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// olderNode returns the name of a node that cannot apply the limit, or "".
func (h *Handback) olderNode(ctx context.Context) string {
	if !h.c.Cleaner.InCharge() {
		return ""
	}
	storeNodes, gateways := h.c.Peers()
	gateways = slices.Clone(gateways)
	rand.Shuffle(len(gateways), func(i, j int) { gateways[i], gateways[j] = gateways[j], gateways[i] })
	for _, node := range slices.Concat(storeNodes, gateways[:min(len(gateways), gatewaysPerPoll)]) {
		if h.isOlder(ctx, node) {
			return node
		}
	}
	return ""
}

// isOlder needs a response, because a node that is down has no cleaner either. The checks before and after that response
// rule out a node that is just stopping or starting.
func (h *Handback) isOlder(ctx context.Context, node string) bool {
	ctx, cancel := context.WithTimeout(ctx, streams.RetryDelay)
	defer cancel()
	return h.c.Cleaner.IsAbsentFrom(ctx, node) && h.c.Responds(ctx, node) && h.c.Cleaner.IsAbsentFrom(ctx, node)
}

// BeforeRollback returns the limit to the server, and keeps it there until undo is called or the node ends. It tries
// until ctx is done. After an error, undo is not needed.
func (h *Handback) BeforeRollback(ctx context.Context) (undo func(), err error) {
	h.c.Cleaner.Withdraw()
	undo = func() { _ = h.c.Cleaner.Rejoin() } // fails only for a closed connection
	for {
		err = h.returnLimit(ctx)
		if err == nil {
			return undo, nil
		}
		streams.Sleep(ctx, streams.RetryDelay/4)
		if ctx.Err() != nil {
			undo()
			return nil, err
		}
	}
}

// returnLimit deletes most of the surplus while the writes continue, and the rest while they are paused.
func (h *Handback) returnLimit(ctx context.Context) error {
	info, err := h.c.Client.LeaderInfo(ctx, streams.Messages)
	if err != nil || !provision.CountLimitOf(info).ByNodes {
		return err
	}
	if err := h.c.Cleaner.Clean(ctx); err != nil {
		return err
	}
	// Once begun, the change must not be abandoned, because it gives every client a gap until it is complete.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), streams.UpdateTimeout)
	defer cancel()
	err = h.c.Provisioner.ReturnCount(ctx, info, h.cleanRest)
	if err == nil {
		h.c.Client.Log.Info("inbox: the NATS server applies inbox.messages_max, because release 0.6.0 and earlier cannot")
	}
	return err
}

// cleanRest uses at most half of the pause. The server deletes what is left after that, or after an error.
func (h *Handback) cleanRest(paused context.Context) {
	deadline, _ := paused.Deadline()
	ctx, cancel := context.WithTimeout(paused, time.Until(deadline)/2)
	defer cancel()
	info, err := h.c.Client.LeaderInfo(ctx, streams.Messages)
	for err == nil && ctx.Err() == nil && h.c.Log.Last() < info.State.LastSeq {
		streams.Sleep(ctx, streams.ReadyPoll)
	}
	_ = h.c.Cleaner.CleanNow(ctx)
}
