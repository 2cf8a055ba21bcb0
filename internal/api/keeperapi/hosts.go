package keeperapi

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// HostState is the part that a joined host plays in its fleet. Shadows have none, and nodes that were set up by
// hand have one only through LabelRole.
type HostState string

// The states of a host.
const (
	HostMember  HostState = "member"  // has a keeper or a replica, or is about to get one
	HostSpare   HostState = "spare"   // has neither, and becomes a member when the fleet lacks one
	HostGateway HostState = "gateway" // has no keeper or replica, and may come and go
	HostLeaving HostState = "leaving" // gives up its roles, and gets no new ones
)

// The labels with which a node that has not joined as a host, such as a pod, describes itself.
const (
	LabelRole    = "pushfleet/role"     // with the value HostGateway, the node is treated as a gateway
	LabelAPIName = "pushfleet/api-name" // the name in its API's certificate, if that lacks the advertised address
)

// LabelledGateway reports whether a node's labels declare it a gateway.
func LabelledGateway(labels map[string]string) bool { return labels[LabelRole] == string(HostGateway) }

// GatewayTokenMax is the longest life of a join token for gateways.
const GatewayTokenMax = 365 * 24 * time.Hour

// HostStatus is the state of a host. Only the leader knows the optional fields.
type HostStatus struct {
	Name  string    `json:"name"`
	State HostState `json:"state"`
	// Successor is the host that would take over if this member were removed.
	Successor string `json:"successor,omitempty"`
	// Pending is the step that a leaving host waits for. Blocked says instead why it needs an operator.
	Pending string `json:"pending,omitempty"`
	Blocked string `json:"blocked,omitempty"`
}

// HandOverRequest asks the spare hosts to take over the roles of a host that is about to be removed.
type HandOverRequest struct {
	Why string `json:"why,omitempty"`
}

// HandOver is the response to a HandOverRequest.
type HandOver struct {
	Pending []string `json:"pending"`           // the steps that have not finished
	Blocked string   `json:"blocked,omitempty"` // see HostStatus
}

// LeaveRequest records a removal, which the keepers carry out once spare hosts have taken over.
type LeaveRequest struct {
	Token string `json:"token,omitempty"` // see RemoveRequest
	Why   string `json:"why,omitempty"`
}

func nodePath(id, action string) string { return "/v1/nodes/" + url.PathEscape(id) + "/" + action }

// HandOver moves a host's roles to spare hosts. Repeat it until nothing is pending. With recorded, it only follows the
// removal that BeginRemoval has recorded, and fails if that was cancelled.
func (c *Client) HandOver(ctx context.Context, id string, r HandOverRequest, recorded bool) (out *HandOver, err error) {
	path := nodePath(id, "handover")
	if recorded {
		path += "?recorded=1"
	}
	err = c.change(ctx, http.MethodPost, path, r, &out, 0)
	return out, err
}

// BeginRemoval gives a host the state HostLeaving. CodeNotFound means that the node is no joined host.
func (c *Client) BeginRemoval(ctx context.Context, id string, r LeaveRequest) (plan *Removal, err error) {
	err = c.change(ctx, http.MethodPost, nodePath(id, "leaving"), r, &plan, 0)
	return plan, err
}

// CancelRemoval undoes BeginRemoval.
func (c *Client) CancelRemoval(ctx context.Context, id string) error {
	return c.change(ctx, http.MethodDelete, nodePath(id, "leaving"), nil, nil, 0)
}
