package pushdapi

import "time"

// Problem is one thing that is wrong with a node or a fleet. The rules are in package health.
type Problem struct {
	Code      string    `json:"code"`
	Component string    `json:"component,omitempty"`
	Severity  string    `json:"severity,omitempty"` // SeverityCritical or SeverityWarning
	Summary   string    `json:"summary"`            // two or three words
	Message   string    `json:"message"`            // what failed, and the effect
	Next      string    `json:"next,omitempty"`     // the command to run next
	Since     time.Time `json:"since,omitzero"`     // zero if not known
	// NotReady is set if the problem makes /readyz fail: the node's clients would miss messages
	// that they would get on another node.
	NotReady bool `json:"not_ready,omitempty"`
}

// The severities of problems.
const (
	SeverityCritical = "critical" // clients, publishers or operators are affected now
	SeverityWarning  = "warning"  // service is reduced, or will fail if nobody acts
)

// The codes of the problems that a node detects by itself, and not from its metrics.
const (
	ProblemNameTaken        = "name_taken"          // another process is connected to the keepers under the node's name
	ProblemFleetFull        = "fleet_full"          // the fleet has as many nodes as can be linked
	ProblemCannotJoin       = "cannot_join"         // the embedded NATS server does not start, or a new node cannot reach the keepers
	ProblemIsolated         = "isolated"            // the other nodes are linked, and this node reaches none of them
	ProblemSecondStore      = "second_store"        // the node's store is not the one that the keepers have recorded
	ProblemNATSUnreachable  = "nats_unreachable"    // no connection to the external NATS
	ProblemStoreUnavailable = "store_unavailable"   // stored messages cannot be written or read
	ProblemStoreUnused      = "store_unused"        // the node has a store on disk, but the fleet runs without a store
	ProblemStoreReplaced    = "store_replaced"      // a new generation of the store has begun, and may lack messages
	ProblemStoreDamaged     = "store_damaged"       // the node's copy of the store fails its checksums
	ProblemEraseFailed      = "erase_failed"        // deleted data is still on the node's disk
	ProblemNATSPayload      = "nats_payload"        // the external NATS cannot store the largest allowed message
	ProblemSyncUnsafe       = "store_sync_unsafe"   // three replicas confirm messages before they are on disk
	ProblemStoreMemoryLow   = "store_memory_low"    // the store's indexes take too much of the memory limit
	ProblemRetention        = "retention_pending"   // the store does not have the configured retention
	ProblemStoreNotGrown    = "store_not_grown"     // three hosts have joined, but the store still has one replica
	ProblemSettingsPending  = "settings_pending"    // the node cannot apply the item "settings"
	ProblemConfigMissing    = "config_missing"      // the keepers have not given an item of --require-config
	ProblemCertificateName  = "certificate_name"    // no certificate covers the name that clients connect to
	ProblemBudgetTooHigh    = "budget_too_high"     // a memory knob exceeds the limit of the control group
	ProblemWeakSecret       = "weak_secret"         // an application has a short secret
	ProblemRecorderPaused   = "recorder_paused"     // the recorder cannot write
	ProblemLogBlocked       = "log_blocked"         // the node drops log lines, because their reader is blocked
	ProblemOrdersFull       = "orders_full"         // the node cannot record bans, logouts or membership overrides
	ProblemLastValues       = "last_values_unsaved" // the node cannot write the stored last values
	ProblemFileRefused      = "file_refused"        // the node cannot load a changed file of an item
)

// Ready reports whether the node should get new connections.
func (s *Stats) Ready() bool { return s.State == "serving" && Unready(s.Problems) == nil }

// Unready returns the first of problems that makes /readyz fail, or nil.
func Unready(problems []Problem) *Problem {
	for i := range problems {
		if problems[i].NotReady {
			return &problems[i]
		}
	}
	return nil
}

// SettingTLS is in Stats.Settings if the node serves TLS to clients.
const SettingTLS = "--listen-tls"
