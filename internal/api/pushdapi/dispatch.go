package pushdapi

// Dispatch is where a client is to connect: the answer of GET /v1/dispatch.
type Dispatch struct {
	URLs    []string `json:"urls"`               // to be tried in this order
	TTLMS   int64    `json:"ttl_ms"`             // after which to ask again
	RetryMS int64    `json:"retry_ms,omitempty"` // to wait when a line breaks
}
