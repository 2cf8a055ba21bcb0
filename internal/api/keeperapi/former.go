package keeperapi

import (
	"context"
	"net/http"
)

// FormerHost is a host of the fleet that a backup was taken of. It has these keys until it joins a fleet again.
type FormerHost = Applicant

// HostProblems is what a keeper knows to be wrong with the hosts of a fleet from pushctl init.
type HostProblems struct {
	// FormerRunning has "NAME (ADDRESS)" for each FormerHost that runs beside this restored fleet.
	FormerRunning []string `json:"former_hosts_running,omitempty"`
	// RestoredAt is the address of a running fleet that was restored from a backup of this one.
	RestoredAt string `json:"restored_at,omitempty"`
	// WithoutNode names the hosts that should run a node, but have none registered.
	WithoutNode []string `json:"hosts_without_node,omitempty"`
}

// RestoredNotice tells a keeper that a restored copy of its fleet runs at the caller's address.
type RestoredNotice struct {
	Hash string `json:"hash"` // of the token of one of the keeper's hosts, which shows that the caller has a backup
}

// NotifyRestored sends a RestoredNotice. The keeper only reports it, and forgets it unless it is repeated.
func (c *Client) NotifyRestored(ctx context.Context, hash string) error {
	return c.call(ctx, request{method: http.MethodPost, path: "/v1/restored", in: RestoredNotice{hash}})
}
