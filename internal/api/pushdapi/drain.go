package pushdapi

import (
	"context"
	"net/http"
	"time"
)

// DrainOrder is the body of POST /v1/drain.
type DrainOrder struct {
	Rate float64 `json:"rate,omitempty"` // clients sent away a second; 0: DrainRate
	// Connections is how many to send away; the node takes clients as before. 0 is all,
	// and those who come: then the node is not ready until the drain is undone.
	Connections int64 `json:"connections,omitempty"`
}

// DrainRate is how many clients are sent away a second unless something else is asked
// for.
const DrainRate = 500

// Drain is how far a node has sent its clients to others.
type Drain struct {
	Node        string  `json:"node"`
	State       string  `json:"state"`       // DrainNone, DrainAll or DrainSome
	Connections int64   `json:"connections"` // open now
	Rate        float64 `json:"rate,omitempty"`
	Of          int64   `json:"of,omitempty"`    // to be sent away when it began
	Asked       int64   `json:"asked"`           // clients asked to connect elsewhere so far, some perhaps more than once
	Seconds     float64 `json:"seconds"`         // since it began
	Again       bool    `json:"again,omitempty"` // it was under way already, and goes on as it was
}

// The states of Drain.
const (
	DrainNone = "serving"
	DrainAll  = "draining"
	DrainSome = "rebalancing"
)

// Done tells that nobody is left to be sent away.
func (d *Drain) Done() bool {
	return d.State == DrainAll && d.Connections == 0 || d.State == DrainNone
}

// Drain has the node send clients away. If it does so already, that goes on as it was.
func (c *Client) Drain(ctx context.Context, o DrainOrder) (d Drain, err error) {
	return d, c.do(ctx, http.MethodPost, "/v1/drain", nil, o, &d)
}

// Draining asks how far a drain is.
func (c *Client) Draining(ctx context.Context) (d Drain, err error) {
	return d, c.do(ctx, http.MethodGet, "/v1/drain", nil, nil, &d)
}

// Undrain ends a drain: the node is ready again. The answer is how far it had come.
func (c *Client) Undrain(ctx context.Context) (d Drain, err error) {
	return d, c.do(ctx, http.MethodDelete, "/v1/drain", nil, nil, &d)
}

// RestartOrder is the body of POST /v1/restart, and its answer.
type RestartOrder struct {
	DryRun bool `json:"dry_run,omitempty"` // only refuse if the node would not start again
}

// restartChecks is the time that a node may need to run its installed binary, for its version and for check-config.
const restartChecks = 20 * time.Second

// Restart has the node say goodbye to its clients and start anew; it returns before that.
func (c *Client) Restart(ctx context.Context, o RestartOrder) error {
	patient := *c
	patient.timeout += restartChecks
	return patient.do(ctx, http.MethodPost, "/v1/restart", nil, o, nil)
}
