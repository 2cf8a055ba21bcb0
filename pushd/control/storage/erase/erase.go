// Package erase removes a user from a fleet. The node that takes the call has all nodes drop the user
// from memory, deletes the user's records in the store, and waits until each replica has overwritten
// them on its disk. A replica finds that work in the store, so it also does it after an absence.
package erase

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/broker/jobs"
	"github.com/pushfleet/pushfleet/pushd/engine"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
	"github.com/pushfleet/pushfleet/pushd/store/maintenance"
	"github.com/pushfleet/pushfleet/pushd/store/reminder"
)

// Question begins the questions between nodes that are for Answer.
const Question = "erase="

const (
	askEvery   = 100 * time.Millisecond
	silenceMax = 10 * time.Second // after which a node counts as unreachable
	waitMax    = 2 * time.Minute  // for the nodes that answer
)

var recipients = maintenance.Recipients{
	Of: func(key string, record []byte) []string {
		if user, ok := reminder.UserOf(key, record); ok {
			return []string{user}
		}
		return jobs.Recipients(key, record)
	},
	Without: func(key string, record []byte, user string) []byte {
		if named, ok := reminder.UserOf(key, record); ok && named == user {
			return reminder.Anonymous(record)
		}
		return jobs.Without(key, record, user)
	},
}

// Config is what New needs.
type Config struct {
	Node     string
	StateDir string
	Dir      string // engine.Store.Dir, also on a node without a replica
	External bool   // the store is an external NATS
	Log      *slog.Logger
	Replica  func() *engine.Replica // may return nil
	Shard    string                 // of the node's replica; "" is the main shard
	Shards   func() []string        // of the fleet; none without a store
	// OwnsReplica reports whether Dir has a replica of the fleet's store, even if that is closed.
	OwnsReplica func() bool
	// Inbox returns the node's access to a shard, or nil. It may wait for the shard until ctx ends.
	Inbox func(ctx context.Context, shard string) *inbox.Inbox
	// Peers returns the names of the other nodes, and Ask the answer of one of them, or nil.
	Peers func() []string
	Ask   func(ctx context.Context, node, question string) []byte
	// Forget closes a user's connections on this node, and drops the user from its memory.
	Forget func(ctx context.Context, user string) error
}

// Eraser is one node's part. Its methods may be called from any goroutine.
type Eraser struct {
	Config
	wake chan struct{}

	mu        sync.Mutex
	forgets   map[string]bool // by request ID: true once finished
	announced map[uint64]bool // entries of the log that are not wiped yet, and of which the node was told
	wipeErr   error           // of the last attempt

	unfinishedSince time.Time // when the oldest unfinished erasure began, or zero
}

// New returns an Eraser. A node with a replica must also call Run.
func New(c Config) *Eraser {
	return &Eraser{Config: c, wake: make(chan struct{}, 1), forgets: map[string]bool{}, announced: map[uint64]bool{}}
}

// request asks a node to forget a user and, if it has an entry for its shard, to wipe its replica. It is repeated
// until the node has finished.
type request struct {
	ID      string            `json:"id"`
	User    []byte            `json:"user"`
	Deleted bool              `json:"deleted,omitempty"` // from the store
	Entries map[string]uint64 `json:"entries,omitempty"` // in the log of erasures, by shard
}

// response says how far a node is.
type response struct {
	Done      bool     `json:"erased"`
	Node      string   `json:"erasing_node"` // a node that does not know the question leaves it out
	Replica   bool     `json:"replica,omitempty"`
	Error     string   `json:"error,omitempty"`
	OldCopies []string `json:"old_copies,omitempty"`
}

// Erase removes a user from all nodes. An error is the store's, and the call can then be repeated.
func (e *Eraser) Erase(ctx context.Context, user string) (result pushdapi.Erased, err error) {
	nodes := append(e.Peers(), e.Node)
	// The connections end first, or they would acknowledge messages after the deletion.
	responses := e.askAll(ctx, nodes, request{User: []byte(user)}, nil)
	var deleted maintenance.Erased
	entries := map[string]uint64{}
	for _, shard := range e.Shards() { // a move leaves a copy behind, and jobs are in the main shard
		b := e.Inbox(ctx, shard)
		if b == nil {
			return result, engine.ErrNoStore
		}
		one, err := b.Maintenance.Erase(ctx, user, recipients)
		if err != nil {
			return result, err
		}
		entries[shard], deleted.Replicas = one.Entry, append(deleted.Replicas, one.Replicas...)
		if b.Belongs(user) {
			deleted.Messages, deleted.Groups = one.Messages, one.Groups
		}
	}
	if len(entries) > 0 {
		responses = e.askAll(ctx, nodes, request{User: []byte(user), Deleted: true, Entries: entries}, responses)
	}
	result = pushdapi.Erased{Complete: true, Messages: deleted.Messages, Follows: deleted.Groups, ExternalStore: e.External && len(entries) > 0}
	if e.External {
		deleted.Replicas = nil
	}
	for _, node := range deleted.Replicas {
		if _, asked := responses[node]; !asked && node != "" {
			responses[node] = nil
		}
	}
	for _, node := range slices.Sorted(maps.Keys(responses)) {
		n := describe(node, responses[node], slices.Contains(deleted.Replicas, node))
		result.Nodes, result.Complete = append(result.Nodes, n), result.Complete && n.State == pushdapi.NodeErased
	}
	e.Log.Info("erased a user", "messages", result.Messages, "complete", result.Complete)
	return result, nil
}

func describe(node string, r *response, replica bool) pushdapi.ErasedNode {
	n := pushdapi.ErasedNode{Node: node, State: pushdapi.NodeErased, Replica: replica || r != nil && r.Replica}
	const memory = "If the node is still running, its memory still holds the user's connections, replay buffer and history: erase the user again when it is back."
	switch {
	case r == nil && replica:
		n.State, n.Detail = pushdapi.NodeUnreachable, "Its replica erases the user automatically when it returns; if it does not return, destroy its disk. "+memory
	case r == nil:
		n.State, n.Detail = pushdapi.NodeUnreachable, memory
	case !r.Done:
		n.State, n.Detail = pushdapi.NodePending, fmt.Sprintf("Erasure continues automatically (%s). Erase the user again to confirm.", cmp.Or(r.Error, "still working"))
	case len(r.OldCopies) > 0:
		n.State, n.Detail = pushdapi.NodeOldCopy, "Its disk has an unused copy of the store, which is not erased: delete "+strings.Join(r.OldCopies, " and ")+"."
	}
	return n
}

// askAll returns the last response of each node, or nil for a node that has fallen silent.
// It does not wait again for a node that was silent in the round before.
func (e *Eraser) askAll(ctx context.Context, nodes []string, q request, before map[string]*response) map[string]*response {
	ctx, cancel := context.WithTimeout(ctx, waitMax)
	defer cancel()
	q.ID = rand.Text()
	text, _ := json.Marshal(q)
	last := make([]*response, len(nodes))
	var all sync.WaitGroup
	for i, node := range nodes {
		all.Go(func() {
			for heard := time.Now(); ctx.Err() == nil; time.Sleep(askEvery) {
				var r response
				if json.Unmarshal(e.ask(ctx, node, Question+string(text)), &r) == nil && r.Node == node {
					if last[i], heard = &r, time.Now(); r.Done {
						return
					}
				} else if time.Since(heard) > silenceMax || before != nil && before[node] == nil && last[i] == nil {
					last[i] = nil
					return
				}
			}
		})
	}
	all.Wait()
	byNode := make(map[string]*response, len(nodes))
	for i, node := range nodes {
		byNode[node] = last[i]
	}
	return byNode
}

func (e *Eraser) ask(ctx context.Context, node, question string) []byte {
	if node == e.Node {
		return e.Answer(question)
	}
	return e.Ask(ctx, node, question)
}
