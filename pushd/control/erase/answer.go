package erase

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
)

// request is what one node asks of another.
type request struct {
	// Users, or the users with Prefix, are to be forgotten. The request is repeated, with its ID, until the node has finished.
	ID      string   `json:"id,omitempty"`
	Users   []string `json:"users,omitempty"`
	Prefix  string   `json:"prefix,omitempty"`
	Deleted bool     `json:"deleted,omitempty"` // the store no longer has their follows

	Record [][]byte `json:"record,omitempty"` // entries, as lines, to put on disk
	// Wiped asks for the state of the replica. The node has finished once it has wiped the deletions up to that time.
	Wiped *int64 `json:"wiped,omitempty"`
}

// response says how far a node is.
type response struct {
	Done    bool   `json:"erased"`
	Node    string `json:"erasing_node"`     // a node that does not know the question leaves it out
	Now     int64  `json:"now"`              // its clock, in µs since 1970
	Format  int32  `json:"format,omitempty"` // see revocation.Format
	Replica bool   `json:"replica,omitempty"`
	// These describe the replica, if the request is about it.
	Wiped     int64    `json:"wiped,omitempty"` // see engine.Wipe.Upto
	Error     string   `json:"error,omitempty"`
	OldCopies []string `json:"old_copies,omitempty"`
}

// Answer responds to another node. It waits for nothing but the disk.
func (e *Eraser) Answer(question string) []byte {
	var q request
	if json.Unmarshal([]byte(strings.TrimPrefix(question, Question)), &q) != nil {
		return nil
	}
	text, _ := json.Marshal(e.respond(&q))
	return text
}

func (e *Eraser) respond(q *request) *response {
	r := &response{Done: true, Node: e.Node, Now: time.Now().UnixMicro(), Format: revocation.Format}
	for _, line := range q.Record {
		entry, ok := revocation.ParseLine(line)
		if r.Done = r.Done && ok; ok {
			e.Record.Adopt(entry)
		}
	}
	if len(q.Record) > 0 && e.Record.Sync() != nil {
		r.Done = false
	}
	if len(q.Users) > 0 || q.Prefix != "" {
		r.Done, r.Replica = e.hasForgotten(q), e.Replica().Path("") != "" || e.OwnsReplica()
	}
	if q.Wiped != nil {
		e.describeReplica(q, r)
	}
	return r
}

// hasForgotten begins the work of a request, if it is new.
func (e *Eraser) hasForgotten(q *request) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	forgotten, begun := e.forgets[q.ID]
	if !begun {
		e.forgets[q.ID] = false
		go e.forget(*q) // ends within waitMax
	}
	return forgotten
}

func (e *Eraser) forget(q request) {
	ctx, cancel := context.WithTimeout(context.Background(), waitMax)
	defer cancel()
	users, err := e.Forget(ctx, deletion.Users{Names: slices.Sorted(slices.Values(q.Users)), Prefix: q.Prefix})
	cancel() // a store that is not open holds nothing in memory
	for _, shard := range e.Shards() {
		if b := e.Inbox(ctx, shard); b != nil {
			for _, user := range users {
				b.Forget(user, q.Deleted)
			}
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.forgets[q.ID] = err == nil
	time.AfterFunc(waitMax, func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		delete(e.forgets, q.ID)
	})
}
