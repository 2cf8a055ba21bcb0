package pushdapi

import "context"

// TeeSecret is the HS256 secret with which a joined shadow verifies the tokens of mirrored clients.
type TeeSecret struct {
	Secret string `json:"secret"`
}

// TeeSecret fails with status 404 unless the node was set up with pushctl invite --shadow.
func (c *Client) TeeSecret(ctx context.Context) (*TeeSecret, error) {
	return fetch[TeeSecret](ctx, c, "/v1/tee/secret", nil)
}

// Resources are the limits of a node's process and its use of them. The times are totals.
type Resources struct {
	Cores            int     `json:"cores"`       // that the process may run on
	QuotaCores       float64 `json:"quota_cores"` // the CPU limit of its control groups; 0 for none
	CPUSeconds       float64 `json:"cpu_seconds"`
	GCSeconds        float64 `json:"gc_seconds"` // part of CPUSeconds
	ThrottledSeconds float64 `json:"throttled_seconds"`
	RunQueueSeconds  float64 `json:"run_queue_seconds"` // of all threads
	LockWaitSeconds  float64 `json:"lock_wait_seconds"` // of all goroutines
	// The memory of the machine or of a control group, whichever has the least left. The page cache is not counted.
	MemoryBytes      int64 `json:"memory_bytes"`
	MemoryLimitBytes int64 `json:"memory_limit_bytes"`
}

// Resources returns the limits and the use of the node's processors and memory.
func (c *Client) Resources(ctx context.Context) (*Resources, error) {
	return fetch[Resources](ctx, c, "/v1/resources", nil)
}
