package teewire

import "encoding/json"

// Work is what a node has done so far, for all users and not only the sample. Production and a shadow report it
// alike, so that they can be compared. It is zero for releases up to 0.7.0.
type Work struct {
	Seconds    float64 `json:"seconds"`     // since the process started
	CPUSeconds float64 `json:"cpu_seconds"` // without the tap

	Machine          string  `json:"machine"`           // the kernel's boot ID
	ReferenceSeconds float64 `json:"reference_seconds"` // that the machine needs for a fixed task

	Connections   int64  `json:"connections"`
	Accepted      uint64 `json:"accepted"`
	Logins        uint64 `json:"logins"` // each poll is one, whether or not its socket is new
	Handshakes    uint64 `json:"tls_handshakes"`
	Resumed       uint64 `json:"tls_resumed"`
	Tokens        uint64 `json:"tokens"`     // that were valid
	Signatures    uint64 `json:"signatures"` // of Tokens, verified with a public key instead of the cache
	Requests      uint64 `json:"publish_requests"`
	Delivered     uint64 `json:"delivered"`
	Stored        uint64 `json:"stored"`
	LinkMessages  uint64 `json:"link_messages"` // to and from other nodes
	WebhookEvents uint64 `json:"webhook_events"`
	Replicas      int    `json:"replicas"` // 0 without a store

	// The kinds of keys are those of package keykind.
	CertificateKey string `json:"certificate_key"`
	TokenKey       string `json:"token_key"`   // of the latest new token
	TokenBytes     int    `json:"token_bytes"` // of the latest token
}

// Known reports whether the node has reported its work.
func (w Work) Known() bool { return w.Seconds > 0 }

// The tokens of mirrored clients.
const (
	// KeyClaim names the kind of public key with which a shadow verifies a further signature.
	KeyClaim = "tee_key"
	// OpenSecret signs the tokens for a shadow without authentication. Such tokens grant nothing.
	OpenSecret = "a shadow with --auth none admits anybody"
)

func (b *Batch) work(w *Work) {
	encoded, _ := json.Marshal(w) // finite numbers and strings
	text(b, encoded)
}

func (d *decoder) work() (w Work) {
	if d.More() && json.Unmarshal(d.Bytes(), &w) != nil {
		return Work{}
	}
	return w
}
