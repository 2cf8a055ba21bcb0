package pushdapi

import (
	"context"
	"net/http"
	"time"
)

// WipeDelay is the time within which the fleet begins to wipe deleted data from its disks.
const WipeDelay = 10 * time.Minute

// Deletion is the body of POST /v1/delete. It has one of User, Group and Prefix, and one of ID, Seq and All.
type Deletion struct {
	User   string `json:"user,omitempty"`
	Group  string `json:"group,omitempty"`
	Prefix string `json:"prefix,omitempty"` // of users and groups; needs All
	ID     string `json:"id,omitempty"`
	Seq    uint64 `json:"seq,omitempty"`
	All    bool   `json:"all,omitempty"`
}

// Deleted is the response to POST /v1/delete.
type Deleted struct {
	UnansweredNodes []string `json:"unanswered_nodes,omitempty"`
}

// EraseMax limits the users of one EraseOrder.
const EraseMax = 1000

// EraseOrder is the body of POST /v1/erase. It has User, Users, or Prefix with All.
type EraseOrder struct {
	User   string   `json:"user,omitempty"`
	Users  []string `json:"users,omitempty"`
	Prefix string   `json:"prefix,omitempty"`
	All    bool     `json:"all,omitempty"`
}

// The states of a node in an erasure or a wipe.
const (
	NodeErased      = "erased"      // the node has finished
	NodePending     = "pending"     // the node has not finished, and continues by itself
	NodeUnreachable = "unreachable" // the node did not answer
	NodeOldCopy     = "old_copy"    // wiped, but the disk has an unused copy of the store
)

// ErasedNode is one node's part in an erasure or a wipe.
type ErasedNode struct {
	Node    string `json:"node"`
	State   string `json:"state"`
	Replica bool   `json:"replica"`          // it has a copy of the store
	Detail  string `json:"detail,omitempty"` // unless it is erased: what happens next, or what to do
}

// Erased is the answer to POST /v1/erase.
type Erased struct {
	Complete bool         `json:"complete"` // all nodes are NodeErased, so the data is unreadable
	Messages uint64       `json:"messages"` // stored messages to the users; not counted for a prefix
	Follows  int          `json:"follows"`
	Nodes    []ErasedNode `json:"nodes"`
	// ExternalStore is set if the store is an external NATS, whose disks the nodes cannot overwrite.
	ExternalStore   bool     `json:"external_store,omitempty"`
	UnansweredNodes []string `json:"unanswered_nodes,omitempty"` // those that are not NodeErased
}

// Wiped says how far deleted data is gone from the disks.
type Wiped struct {
	Complete      bool         `json:"complete"`      // for all deletions and erasures so far
	Upto          time.Time    `json:"upto,omitzero"` // for those up to this time
	Nodes         []ErasedNode `json:"nodes"`
	ExternalStore bool         `json:"external_store,omitempty"` // as in Erased
}

// Delete makes messages unreadable on all nodes.
func (c *Client) Delete(ctx context.Context, d Deletion) (result Deleted, err error) {
	err = c.await(ctx, http.MethodPost, "/v1/delete", d, &result)
	return result, err
}

// Erase makes the data of users unreadable on all nodes. It waits for them, beyond the client's timeout.
func (c *Client) Erase(ctx context.Context, users ...string) (e Erased, err error) {
	err = c.await(ctx, http.MethodPost, "/v1/erase", EraseOrder{Users: users}, &e)
	return e, err
}

// ErasePrefix is Erase for all users whose names have a prefix.
func (c *Client) ErasePrefix(ctx context.Context, prefix string) (e Erased, err error) {
	err = c.await(ctx, http.MethodPost, "/v1/erase", EraseOrder{Prefix: prefix, All: true}, &e)
	return e, err
}

// Wiped asks how far the disks are wiped.
func (c *Client) Wiped(ctx context.Context) (w Wiped, err error) {
	err = c.do(ctx, http.MethodGet, "/v1/wipe", nil, nil, &w)
	return w, err
}

// Wipe has the fleet wipe its disks now. It waits for the nodes, beyond the client's timeout.
func (c *Client) Wipe(ctx context.Context) (w Wiped, err error) {
	err = c.await(ctx, http.MethodPost, "/v1/store/wipe", struct{}{}, &w)
	return w, err
}
