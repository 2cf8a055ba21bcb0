// Package erase deletes messages and users from a fleet, and replaces messages, which deletes their earlier versions.
//
// The node that takes a call puts it into the record of revocations of all nodes, which makes the messages unreadable
// (spread.go). For a user, it also has all nodes drop the user from memory, and deletes the user's other records in the
// store. The bytes go later, for all calls together: a store node sweeps each shard (sweep.go), and each replica
// overwrites what the sweep has deleted (replica.go). A replica finds that work in the store, so it also does it after
// an absence.
package erase

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/broker/jobs"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
	"github.com/pushfleet/pushfleet/pushd/store/maintenance"
	"github.com/pushfleet/pushfleet/pushd/store/reminder"
)

// Question begins the questions between nodes that are for Answer.
const Question = "erase="

const (
	askEvery    = 100 * time.Millisecond
	silenceMax  = 10 * time.Second // after which a node counts as unreachable
	waitMax     = 2 * time.Minute  // for the nodes that answer
	erasuresMax = 32               // at a time; further calls wait
)

var recipients = maintenance.Recipients{
	Of: func(key string, record []byte) []string {
		if user, ok := reminder.UserOf(key, record); ok {
			return []string{user}
		}
		return jobs.Recipients(key, record)
	},
	Without: func(key string, record []byte, erased func(string) bool) []byte {
		if user, ok := reminder.UserOf(key, record); ok && erased(user) {
			return reminder.Anonymous(record)
		}
		return jobs.Without(key, record, erased)
	},
	IsPayload: jobs.IsMessage,
}

// Config is what New needs.
type Config struct {
	Node     string
	StateDir string
	Dir      string // engine.Store.Dir, also on a node without a replica
	External bool   // the store is an external NATS
	Log      *slog.Logger
	Record   *revocation.Record
	AgeMax   func() time.Duration   // of a stored message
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
	// MayMeetLastRelease reports whether the fleet has had a node of the last release a short time ago.
	MayMeetLastRelease func() bool
	// Stopped returns the hosts that are down and expected back. They are reported, but not asked.
	Stopped func() []string
	// Forget closes the connections of users on this node, and drops the users from its memory. It returns their names.
	Forget func(context.Context, deletion.Users) ([]string, error)
	// SendOrders is broker.Broker.SendOrders.
	SendOrders func(entries []revocation.Entry, unanswered []string)
	// EndDeletedJobs is jobs.Jobs.EndDeleted. It is nil on a node that can have no store.
	EndDeletedJobs func(context.Context) error
	Store          Store // likewise
}

// Eraser is one node's part. Its methods may be called from any goroutine.
type Eraser struct {
	Config
	wake        chan struct{}
	sweepNow    chan struct{}
	announceNow chan struct{}
	slots       chan struct{} // one for each running erasure

	mu       sync.Mutex
	forgets  map[string]bool // by request ID: true once finished
	wipeErr  error           // of the replica's last attempt
	sweepErr error           // of the last sweep, if that is overdue
}

// New returns an Eraser. Every node must also call RunSweeps, and a node with a replica RunReplica.
func New(c Config) *Eraser {
	return &Eraser{Config: c, wake: make(chan struct{}, 1), sweepNow: make(chan struct{}, 1), announceNow: make(chan struct{}, 1),
		slots: make(chan struct{}, erasuresMax), forgets: map[string]bool{}}
}

// Erase makes all data of some users unreadable. An error is revocation.ErrFull, revocation.ErrDisk, a *pushdapi.Error
// or the store's, and the call can then be repeated. The result does not count the messages of a prefix.
func (e *Eraser) Erase(ctx context.Context, who deletion.Users) (result pushdapi.Erased, err error) {
	select {
	case e.slots <- struct{}{}:
		defer func() { <-e.slots }()
	case <-ctx.Done():
		return result, ctx.Err()
	}
	users := slices.Compact(slices.Sorted(slices.Values(who.Names)))
	who.Names = users
	entries := erasuresOf(who)
	if err := e.checkFormat(ctx, entries[0], "erase a prefix"); err != nil {
		return result, err
	}
	shards, err := e.openShards(ctx)
	if err != nil {
		return result, err
	}
	for _, b := range shards {
		count, err := b.Backlog.Count(ctx, slices.DeleteFunc(slices.Clone(users), func(user string) bool { return !b.Belongs(user) }))
		if err != nil {
			return result, err
		}
		result.Messages += count
	}
	// The connections end first, or they would acknowledge messages after the deletion.
	nodes := append(e.Peers(), e.Node)
	responses := e.askAll(ctx, nodes, request{Users: users, Prefix: who.Prefix}, nil)
	unanswered, err := e.record(ctx, entries)
	if err != nil {
		return result, err
	}
	e.announceSoon()
	for _, b := range shards { // a move leaves a copy behind, and jobs are in the main shard
		follows, err := b.Maintenance.Erase(ctx, who, recipients)
		if err != nil {
			return result, err
		}
		result.Follows += follows
	}
	responses = e.askAll(ctx, nodes, request{Users: users, Prefix: who.Prefix, Deleted: true}, responses)
	for _, node := range slices.Concat(unanswered, e.Stopped()) {
		responses[node] = nil
	}
	result.Complete, result.ExternalStore = true, e.External && len(shards) > 0
	for _, node := range slices.Sorted(maps.Keys(responses)) {
		n := describeErasure(node, responses[node])
		result.Nodes = append(result.Nodes, n)
		if n.State != pushdapi.NodeErased {
			result.Complete, result.UnansweredNodes = false, append(result.UnansweredNodes, node)
		}
	}
	if e.External { // it counts the messages that the users have sent against its limits
		select {
		case e.sweepNow <- struct{}{}:
		default:
		}
	}
	e.Log.Info("erased users", "users", len(users), "prefix", who.Prefix, "messages", result.Messages, "complete", result.Complete)
	return result, nil
}

func erasuresOf(who deletion.Users) (entries []revocation.Entry) {
	if who.Prefix != "" {
		return append(entries, revocation.ErasureOfPrefix(who.Prefix))
	}
	for _, user := range who.Names {
		entries = append(entries, revocation.Erasure(user))
	}
	return entries
}

// checkFormat refuses an entry that a node would ignore.
func (e *Eraser) checkFormat(ctx context.Context, entry revocation.Entry, call string) error {
	if entry.Format() == 1 {
		return nil
	}
	for node, r := range e.askOnce(ctx, e.Peers(), request{}) {
		if r == nil && e.MayMeetLastRelease() {
			return &pushdapi.Error{Status: http.StatusConflict, Code: "too_old", Message: "node " + node + " does not respond, and may run a release that cannot " + call + ": upgrade or remove it first"}
		}
		if r != nil && r.Format < entry.Format() {
			return &pushdapi.Error{Status: http.StatusConflict, Code: "too_old", Message: "node " + node + " runs a release that cannot " + call + ": upgrade all nodes first"}
		}
	}
	return nil
}

// Revoke puts an entry into the record of all nodes, and returns the nodes that have not confirmed it.
func (e *Eraser) Revoke(ctx context.Context, entry revocation.Entry) (unanswered []string, err error) {
	return e.record(ctx, []revocation.Entry{entry})
}

// Delete makes the messages that an entry describes unreadable, and sends their receivers a frame. The frame has no
// receiver if the entry is for a prefix. Delete returns the nodes that have not confirmed the deletion. The error is
// revocation.ErrFull, revocation.ErrDisk or the store's.
func (e *Eraser) Delete(ctx context.Context, entry revocation.Entry, frame store.Deleted) (unanswered []string, err error) {
	entries := []revocation.Entry{entry}
	unanswered, err = e.record(ctx, entries)
	if err != nil {
		return unanswered, err
	}
	frame.Upto = entries[0].Stamp / 1000
	e.announce(ctx, frame)
	return unanswered, e.thin(ctx, entry)
}

// thin keeps a single deleted message from counting against the limit of an external NATS.
func (e *Eraser) thin(ctx context.Context, entry revocation.Entry) error {
	group, single := entry.DeletesOne()
	if !e.External || !single {
		return nil
	}
	shards, err := e.openShards(ctx)
	for i := 0; err == nil && i < len(shards); i++ {
		err = shards[i].Maintenance.Thin(ctx, group, entry.User, e.note)
	}
	return err
}

func (e *Eraser) openShards(ctx context.Context) (shards []*inbox.Inbox, err error) {
	for _, shard := range e.Shards() {
		b := e.Inbox(ctx, shard)
		if b == nil {
			return nil, store.ErrUnavailable
		}
		shards = append(shards, b)
	}
	return shards, nil
}

func describeErasure(node string, r *response) pushdapi.ErasedNode {
	n := pushdapi.ErasedNode{Node: node, State: pushdapi.NodeErased, Replica: r != nil && r.Replica}
	switch {
	case r == nil:
		n.State, n.Detail = pushdapi.NodeUnreachable, "It learns of the erasure when it returns. If it has kept running, its memory still has the history of the user's messages: erase the user again then."
	case !r.Done:
		n.State, n.Detail = pushdapi.NodePending, "It is still closing connections. Erase the user again to confirm."
	}
	return n
}

// askAll repeats a request until each node has finished. It returns the last response of each node, or nil for a node
// that has fallen silent. It does not wait again for a node that was silent in the round before.
func (e *Eraser) askAll(ctx context.Context, nodes []string, q request, before map[string]*response) map[string]*response {
	ctx, cancel := context.WithTimeout(ctx, waitMax)
	defer cancel()
	q.ID = rand.Text()
	last := make([]*response, len(nodes))
	var all sync.WaitGroup
	for i, node := range nodes {
		all.Go(func() {
			for heard, pause := time.Now(), time.Millisecond; ctx.Err() == nil; pause = min(2*pause, askEvery) {
				if r := e.ask(ctx, node, &q); r != nil {
					if last[i], heard = r, time.Now(); r.Done {
						return
					}
				} else if time.Since(heard) > silenceMax || before != nil && before[node] == nil && last[i] == nil {
					last[i] = nil
					return
				}
				time.Sleep(pause)
			}
		})
	}
	all.Wait()
	return byNode(nodes, last)
}

// askOnce returns the response of each node, or nil.
func (e *Eraser) askOnce(ctx context.Context, nodes []string, q request) map[string]*response {
	responses := make([]*response, len(nodes))
	var all sync.WaitGroup
	for i, node := range nodes {
		all.Go(func() { responses[i] = e.ask(ctx, node, &q) })
	}
	all.Wait()
	return byNode(nodes, responses)
}

func byNode(nodes []string, responses []*response) map[string]*response {
	all := make(map[string]*response, len(nodes))
	for i, node := range nodes {
		all[node] = responses[i]
	}
	return all
}

func (e *Eraser) ask(ctx context.Context, node string, q *request) *response {
	if node == e.Node {
		return e.respond(q)
	}
	text, _ := json.Marshal(q)
	var r response
	if json.Unmarshal(e.Ask(ctx, node, Question+string(text)), &r) != nil || r.Node != node {
		return nil
	}
	return &r
}
