package msglog

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// silenceMax is how long the store may be without a known leader before it counts as unavailable.
const silenceMax = 4 * streams.PollInterval

// health collects the evidence for Log.Fault.
type health struct {
	mu       sync.Mutex
	answered time.Time           // when the store last named a leader
	limits   provision.Retention // in that response
	state    *pushdapi.StoreState
	lastSeq  uint64
	openErr  error
}

func (h *health) sawLeader(limits provision.Retention) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.answered, h.limits = time.Now(), limits
}

// sawReplicas takes note of a description of the message stream that came from its leader.
func (h *health) sawReplicas(info *jetstream.StreamInfo) {
	h.mu.Lock()
	defer h.mu.Unlock()
	written := uint64(0)
	if h.state != nil {
		written = info.State.LastSeq - min(h.lastSeq, info.State.LastSeq)
	}
	h.state, h.lastSeq = streams.StateOf(info, written), info.State.LastSeq
}

func (h *health) opened(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.openErr = err
}

// fault returns why an open store is unavailable at the time now, or nil.
func (h *health) fault(now time.Time) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch _, paused := errors.AsType[*streams.PausedError](h.openErr); {
	case paused:
		return h.openErr
	case errors.Is(h.openErr, nats.ErrReconnectBufExceeded), errors.Is(h.openErr, nats.ErrNoResponders), errors.Is(h.openErr, context.DeadlineExceeded):
		return streams.ErrNoLeader // the library's words for a store that did not respond
	case h.openErr != nil:
		return fmt.Errorf("the store cannot be opened: %w", h.openErr)
	case h.answered.IsZero():
		return streams.ErrOpening
	case now.Sub(h.answered) > silenceMax:
		return streams.ErrNoLeader
	}
	return nil
}

// Fault returns why this node cannot store or read messages at present, or nil.
func (l *Log) Fault() error {
	if !l.client.Conn.IsConnected() {
		return streams.ErrDisconnected
	}
	if err := l.health.fault(time.Now()); err != nil || l.Ready() {
		return err
	}
	return streams.ErrOpening
}

// State returns the stream's replicas and size, or nil while no leader answers. The caller must not change it.
func (l *Log) State() *pushdapi.StoreState {
	h := &l.health
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.answered) > silenceMax {
		return nil
	}
	return h.state
}

// Retention returns the limits that the leader last reported.
func (l *Log) Retention() provision.Retention {
	l.health.mu.Lock()
	defer l.health.mu.Unlock()
	return l.health.limits
}
