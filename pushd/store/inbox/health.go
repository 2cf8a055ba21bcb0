package inbox

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// The store counts as unavailable when it has not named a leader for silenceMax, or when the last
// failuresMax writes have failed and the newest of them is younger than failureMemory.
const (
	silenceMax    = 4 * lookEvery
	failuresMax   = 3
	failureMemory = 15 * time.Second
)

var (
	errDisconnected = errors.New("this node has no connection to the store")
	errOpening      = errors.New("the store is not open yet")
	errNoLeader     = errors.New("the store is not responding, or has no quorum")
	errWritesFail   = errors.New("the store is not accepting messages")
)

// health collects the evidence for Fault and PendingRetention.
type health struct {
	failures atomic.Int64 // consecutive writes
	writes   writeTimes

	mu       sync.Mutex
	failed   time.Time // the last of those writes
	answered time.Time // when the store last named a leader
	limits   retention // in that answer
	state    *pushdapi.StoreState
	lastSeq  uint64
	openErr  error
	pending  error
}

func (h *health) wrote(ok bool) {
	if ok {
		h.failures.Store(0)
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.failed = time.Now()
	h.failures.Add(1)
}

func (h *health) sawLeader(limits retention) {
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
	h.state, h.lastSeq = stateOf(info, written), info.State.LastSeq
}

func (h *health) opened(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.openErr = err
}

func (h *health) setPending(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.pending = err
}

func (h *health) retention() retention {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.limits
}

// fault returns why an open store is unavailable at the time now, or nil.
func (h *health) fault(now time.Time) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch _, paused := errors.AsType[*PausedError](h.openErr); {
	case paused:
		return h.openErr
	case h.openErr != nil:
		return fmt.Errorf("the store cannot be opened: %w", h.openErr)
	case h.answered.IsZero():
		return errOpening
	case now.Sub(h.answered) > silenceMax:
		return errNoLeader
	case h.failures.Load() >= failuresMax && now.Sub(h.failed) < failureMemory:
		return errWritesFail
	}
	return nil
}

// Fault returns why this node cannot store or read messages at present, or nil.
func (b *Inbox) Fault() error {
	if !b.Conn.IsConnected() {
		return errDisconnected
	}
	if err := b.health.fault(time.Now()); err != nil || b.Ready() {
		return err
	}
	return errOpening
}

// PendingRetention returns why the store does not have the limits that this node tries to set, or nil.
func (b *Inbox) PendingRetention() error {
	b.health.mu.Lock()
	defer b.health.mu.Unlock()
	return b.health.pending
}

func hasLeader(info *jetstream.StreamInfo) bool {
	return info.Cluster == nil || info.Config.Replicas <= 1 || info.Cluster.Leader != ""
}
