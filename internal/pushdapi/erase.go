package pushdapi

import (
	"context"
	"net/http"
)

// EraseOrder is the body of POST /v1/erase. The name is not in the URL, which proxies log.
type EraseOrder struct {
	User string `json:"user"`
}

// The states of a node in an erasure.
const (
	NodeErased      = "erased"      // from memory and disk
	NodePending     = "pending"     // the node has not finished, and continues by itself
	NodeUnreachable = "unreachable" // the node did not answer
	NodeOldCopy     = "old_copy"    // erased, but the disk has an unused copy of the store
)

// ErasedNode is one node's part in an erasure.
type ErasedNode struct {
	Node    string `json:"node"`
	State   string `json:"state"`
	Replica bool   `json:"replica"`          // it has a copy of the store
	Detail  string `json:"detail,omitempty"` // unless it is erased: what happens next, or what to do
}

// Erased is the answer to POST /v1/erase.
type Erased struct {
	Complete bool         `json:"complete"` // all nodes are NodeErased
	Messages uint64       `json:"messages"` // stored messages that were deleted
	Follows  int          `json:"follows"`
	Nodes    []ErasedNode `json:"nodes"`
	// ExternalStore is set if the store is an external NATS, whose disks the nodes cannot overwrite.
	ExternalStore bool `json:"external_store,omitempty"`
}

// Erase removes a user's data from all nodes. It waits for them, beyond the client's timeout.
func (c *Client) Erase(ctx context.Context, user string) (e Erased, err error) {
	err = c.await(ctx, http.MethodPost, "/v1/erase", EraseOrder{user}, &e)
	return e, err
}
