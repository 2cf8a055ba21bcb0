package keeperapi

import (
	"github.com/pushfleet/pushfleet/internal/security/certstate"
)

// TxnRequest is the body of POST /v1/txn.
type TxnRequest struct {
	Txn
	Ask
	Intended bool `json:"intended,omitempty"` // the change may set a limit that open connections exceed
}

// RollbackRequest is the body of POST /v1/rollback.
type RollbackRequest struct {
	Rollback
	Ask
}

// UndoRequest is the body of POST /v1/undo. It reverts what one revision, or the rollout that began there, has changed.
type UndoRequest struct {
	Revision uint64  `json:"revision"`
	IfRev    *uint64 `json:"if_rev,omitempty"` // see Txn; by default, no knob may have changed again
	Ask
}

// FreezeRequest is the body of POST /v1/freeze.
type FreezeRequest struct {
	FreezeSet
	Ask
}

// RolloutRequest is the body of POST /v1/rollouts.
type RolloutRequest struct {
	RolloutStart
	Ask
}

// RolloutMoveRequest is the body of POST /v1/rollouts/{id}/advance and
// …/abort. Advancing before the soak time is over needs Force.
type RolloutMoveRequest struct {
	Force bool `json:"force,omitempty"`
	Ask
}

// TokenRequest is the body of POST /v1/tokens; the keeper sees only the hash.
type TokenRequest struct {
	TokenSet
	Ask
}

// Backup is what a cluster of keepers knows and nodes cannot tell it again:
// values with their history, freezes, rollouts, tokens (the hashes of their
// secrets), limits and the audit. Its JSON is the file that people keep.
type Backup struct {
	Version  int    `json:"keeper_backup"` // that a keeper must read
	Cluster  string `json:"cluster,omitempty"`
	At       Time   `json:"at_ms,omitempty"`
	Revision uint64 `json:"revision"`
	State    []byte `json:"state"` // a snapshot of the state, by gzip
}

// RestoreRequest is the body of POST /v1/restore.
type RestoreRequest struct {
	Backup
	Ask
	Gateways bool `json:"gateways,omitempty"` // from FleetExport, if the restore creates the fleet
}

// Ask is what every change carries beside itself.
type Ask struct {
	Why string `json:"why,omitempty"`
	// DryRun checks everything, asks the nodes too, and changes nothing.
	DryRun bool `json:"dry_run,omitempty"`
	// WaitMS is how long the answer waits for nodes to have applied the
	// change, at most WaitMaxMS. 0 does not wait.
	WaitMS int64 `json:"wait_ms,omitempty"`
}

// WaitMaxMS bounds Ask.WaitMS.
const WaitMaxMS = 60_000

// NamesMax bounds lists of node names and of differences in answers; the
// counts beside them are of all.
const NamesMax = 1000

// Answer is what a change is answered with. An error is an *Error instead.
type Answer struct {
	Result
	DryRun bool `json:"dry_run,omitempty"`
	// Changes says per knob and scope what was or would be changed.
	Changes []Delta `json:"changes,omitempty"`
	// Diff is of a dry run: what nodes would hold otherwise, of DiffNodes.
	Diff      []NodeDiff `json:"diff,omitempty"`
	DiffNodes int        `json:"diff_nodes,omitempty"`
	// Checked says who was asked before the commit; nil when nobody was.
	Checked *Preflight `json:"checked,omitempty"`
	// Applied says how far nodes had come when the wait was over.
	Applied *Applied `json:"applied,omitempty"`
	// Tokens is set for a restore.
	Tokens *RestoredTokens `json:"tokens,omitempty"`
	// SkippedItems are the configuration items that a restore left unchanged, because a node refused the backup's version.
	SkippedItems []Refusal `json:"skipped_items,omitempty"`
	// Warnings come from the keepers, and from the nodes that were asked before the commit.
	Warnings []Warning `json:"warnings,omitempty"`
	// TokenChanges are the API tokens that a transaction or a rollout changes.
	TokenChanges []TokenDelta `json:"token_changes,omitempty"`
}

// TokenDelta is one change of an API token, without its hash.
type TokenDelta struct {
	TokenSet
	Existed bool `json:"existed,omitempty"`
}

// Warning describes what a change does on some nodes that an operator may not expect, such as cutting off clients.
type Warning struct {
	Text  string   `json:"text"`
	Nodes []string `json:"nodes"` // at most NamesMax
}

// RestoredTokens names the API tokens in which the keepers differ from a backup that is restored.
type RestoredTokens struct {
	Deleted []string `json:"deleted,omitempty"` // current tokens whose secrets stop working
	Kept    []string `json:"kept,omitempty"`    // current tokens that stay, so that the operator keeps access
	Skipped []string `json:"skipped,omitempty"` // tokens of the backup with the name or secret of a kept token
	Revived []string `json:"revived,omitempty"` // tokens of the backup that are not valid now, such as revoked tokens
}

// Delta is one place that changes. Empty texts mean that the scope says
// nothing; for the fleet the declared default stands in their place.
type Delta struct {
	Knob  string `json:"knob"`
	Scope Scope  `json:"scope"`
	Old   string `json:"old,omitempty"`
	New   string `json:"new,omitempty"`
	Unit  string `json:"unit,omitempty"` // of int knobs
	Acts  string `json:"acts,omitempty"`
	Risk  string `json:"risk,omitempty"`
	// Item compares the documents, if the knob is a configuration item.
	Item *ItemChange `json:"item,omitempty"`
}

// ItemChange has the lines, without secrets, that a new version of an item removes and adds; each at most NamesMax.
type ItemChange struct {
	Removed      []string `json:"removed,omitempty"`
	Added        []string `json:"added,omitempty"`
	RemovedLines int      `json:"removed_lines"`
	AddedLines   int      `json:"added_lines"`
}

// Preflight says what nodes answered when they were asked, before a commit,
// whether they would take it.
type Preflight struct {
	Asked    int       `json:"asked"`
	Accepted int       `json:"accepted"`
	Spared   int       `json:"spared,omitempty"` // not asked: nodes just like them were
	Silent   []string  `json:"silent,omitempty"` // did not answer in time
	Refused  []Refusal `json:"refused,omitempty"`
}

// Refusal is one node's reason not to take a value.
type Refusal struct {
	Node   string `json:"node"`
	Knob   string `json:"knob,omitempty"`
	Reason string `json:"reason"`
}

// Applied says how far nodes have come with a revision.
type Applied struct {
	Revision uint64    `json:"revision"`
	Of       int       `json:"of"` // nodes with a session that the change concerns
	Applied  int       `json:"applied"`
	Pending  []string  `json:"pending,omitempty"`
	Nacked   []Refusal `json:"nacked,omitempty"`
	// Away are nodes without a session that the change concerns, dead or cut
	// off: they take it when they come back. At most NamesMax.
	Away   []string `json:"away,omitempty"`
	TookMS float64  `json:"took_ms"` // until the last one had, or the wait was over
}

// KnobInfo is one knob over the fleet.
type KnobInfo struct {
	Decl
	// Nodes counts live nodes that declare the knob; Variants is above 1 when
	// they declare it differently, and Decl is then of the most.
	Nodes    int           `json:"nodes"`
	Variants int           `json:"variants,omitempty"`
	Values   []ScopedValue `json:"set,omitempty"`     // the weakest scope first; not "values", which are the choices of Decl
	Rollout  string        `json:"rollout,omitempty"` // running
	Frozen   *Freeze       `json:"frozen,omitempty"`
	Last     uint64        `json:"last,omitempty"` // revision of the last change, for a compare-and-set
}

// ScopedValue is what one scope says.
type ScopedValue struct {
	Scope Scope `json:"scope"`
	Value
}

// History is what happened to one knob, the oldest first.
type History struct {
	Knob    string   `json:"knob"`
	Last    uint64   `json:"last"`
	Floor   uint64   `json:"floor,omitempty"` // changes of this revision and before are forgotten
	Changes []Change `json:"changes"`
}

// NodeInfo is a node as the leader sees it.
type NodeInfo struct {
	Node
	DeadForMS int64 `json:"dead_for_ms,omitempty"` // 0 while alive
	Connected bool  `json:"connected,omitempty"`   // has a session with the leader
	// Current: it has applied the last revision that changed a value, and
	// differs nowhere from what it should hold.
	Current bool    `json:"current"`
	Drift   []Drift `json:"drift,omitempty"`

	HostState HostState `json:"host_state,omitempty"`
}

// OldNode is a node whose release cannot run in this fleet.
type OldNode struct {
	ID      string `json:"id"`
	Version string `json:"version"`
}

// StoppedNode is one that took its leave.
type StoppedNode struct {
	ID      string `json:"id"`
	Version string `json:"version,omitempty"`
	At      Time   `json:"at_ms"`

	HostState HostState `json:"host_state,omitempty"`
}

// HealthStopped is the Health of a node that took its leave.
const HealthStopped = "stopped"

// Drift is a knob that a node holds otherwise than it should.
type Drift struct {
	Node   string `json:"node,omitempty"`
	Knob   string `json:"knob"`
	Want   string `json:"want"`
	Have   string `json:"have"`
	Reason string `json:"reason"` // guard, local, expired, nacked, behind, restart: see the Drift words
}

// The reasons of Drift.
const (
	DriftGuard   = "guard"   // a guard broke on the node, it went back by itself
	DriftLocal   = "local"   // somebody set it on the node itself
	DriftNacked  = "nacked"  // the node refused the value
	DriftBehind  = "behind"  // the node has not applied the revision yet
	DriftRestart = "restart" // acts only after a restart
	DriftCrash   = "crash"   // the node died soon after applying it, and came back on the one before
	DriftSilent  = "silent"  // a canary value taken back because no keeper answered for too long

	DriftOrphaned = "orphaned" // the node still uses a configuration item that the keepers have lost
)

// RolloutInfo is a rollout with how its nodes do.
type RolloutInfo struct {
	Rollout
	NowMS    Time          `json:"now_ms"`
	Reached  []RolloutNode `json:"reached,omitempty"`
	Baseline string        `json:"baseline,omitempty"` // the guard's figures on untouched nodes, medians

	// Only the leader that has watched the rollout knows these.
	Compared string `json:"compared,omitempty"` // such as "unserved 26 %, other nodes 0.1 %"
	Unjudged string `json:"unjudged,omitempty"` // why harm to users may have gone unnoticed
}

// RolloutNode is one node that a rollout has reached.
type RolloutNode struct {
	Node    string `json:"node"`
	Applied bool   `json:"applied"`
	OK      bool   `json:"ok"`                // the guard holds
	Figures string `json:"figures,omitempty"` // of the guard: "drops.10s 0.2/s"
}

// Status is one member and what it knows of the others.
type Status struct {
	ID             string   `json:"id"`
	Cluster        string   `json:"cluster,omitempty"`
	Version        string   `json:"version"`
	Role           string   `json:"role"` // follower, candidate, leader, stopped
	Embedded       bool     `json:"embedded,omitempty"`
	LeaderID       string   `json:"leader_id,omitempty"`
	LeaderAPI      string   `json:"leader_api,omitempty"`
	Term           uint64   `json:"term"`
	Revision       uint64   `json:"revision"`
	ValuesRevision uint64   `json:"values_revision"`
	LogIndex       uint64   `json:"log_index"`
	Committed      uint64   `json:"committed"`
	SnapshotIndex  uint64   `json:"snapshot_index"`
	LogKind        string   `json:"log_kind"`
	Members        []Member `json:"members"`
	Nodes          Counts   `json:"nodes"`
	Sessions       int      `json:"sessions"` // of nodes, on this member
	Watchers       int      `json:"watchers"` // beside those
	NowMS          Time     `json:"now_ms"`
	UptimeMS       int64    `json:"uptime_ms"`
	DiskFree       uint64   `json:"disk_free_bytes,omitempty"` // of this member; absent where that cannot be told

	Certificates []certstate.Certificate `json:"certificates,omitempty"` // of this member
	ACME         *ACMEStatus             `json:"acme,omitempty"`         // from the leader; nil without a domain or certificate
	HostProblems

	UnknownVariables []string `json:"unknown_variables,omitempty"` // begin with KEEPER_, but are not settings; at most 32

	// TooOld has the nodes that this keeper has recently refused as the leader because of their release, by name.
	TooOld []OldNode `json:"nodes_too_old,omitempty"`

	// Hosts counts the hosts of a fleet from pushctl init, without shadows. Only the leader knows Spares, which are the
	// spare hosts that could take over now.
	Hosts  int      `json:"hosts,omitempty"`
	Spares []string `json:"spare_hosts,omitempty"`

	HostStates []HostStatus `json:"host_states,omitempty"` // by name
	// GatewayTokenExpires is when the last usable join token for gateways expires, or 0 if there is none.
	GatewayTokenExpires Time `json:"gateway_token_expires_ms,omitempty"`
	// UsesGateways is set while gateways have joined with a token, and for a week after their retirement or a restore.
	UsesGateways bool `json:"uses_gateways,omitempty"`
}

// DiskLow is the room in bytes below which a keeper may soon take no change: a
// part of its log is 16 MiB, and a snapshot must fit beside the last two.
const DiskLow = 64 << 20

// Member is one keeper.
type Member struct {
	ID      string `json:"id"`
	Address string `json:"address"` // for other members
	Voter   bool   `json:"voter"`
	Leader  bool   `json:"leader,omitempty"`
	// Known is false on a member that does not lead: it cannot tell the rest.
	Known   bool   `json:"known,omitempty"`
	OK      bool   `json:"ok,omitempty"`
	SinceMS Time   `json:"since_ms,omitempty"` // since when OK is as it is
	Lag     uint64 `json:"lag,omitempty"`      // entries behind the leader
	Reason  string `json:"reason,omitempty"`   // why not OK
	// DiskFree is the room on its disk in bytes, absent where that is not known.
	DiskFree uint64 `json:"disk_free_bytes,omitempty"`
}

// MemberBehind is the Reason of a member that follows the leader and has no disk error, but lacks entries.
const MemberBehind = "behind"

// Counts are of nodes.
type Counts struct {
	Total   int `json:"total"`
	Alive   int `json:"alive"`
	Dead    int `json:"dead"`
	Current int `json:"current"` // alive, and hold what they should
	Behind  int `json:"behind"`
	Nacked  int `json:"nacked"`
}

// WatchFrame is one line of GET /v1/watch. The first is a snapshot, unless the
// watcher resumes at a revision that is still remembered. A watcher that is
// too slow is sent a snapshot again.
type WatchFrame struct {
	Position uint64                      `json:"position"` // resume here
	NowMS    Time                        `json:"now_ms"`
	Snapshot bool                        `json:"snapshot,omitempty"`
	Values   map[Scope]map[string]*Value `json:"values,omitempty"` // of a snapshot
	Events   []Event                     `json:"events,omitempty"` // each revision whole
}

// MemberMove is the body of POST /v1/transfer: to whom, "" for the member that
// is furthest.
type MemberMove struct {
	ID string `json:"id,omitempty"`
}

// Result answers a command.
type Result struct {
	// Revision is the state's after the command; unchanged when nothing was.
	Revision uint64 `json:"revision"`
	Error    *Error `json:"error,omitempty"` // then nothing was changed
	Rollout  string `json:"rollout,omitempty"`
	// Nodes are the first 100 that a rollout's command concerns, of Reached.
	Nodes   []string `json:"nodes,omitempty"`
	Reached int      `json:"reached,omitempty"`
	// Unknown are reporting nodes that must join first: unknown, of another
	// start, or with a report of no sense.
	Unknown []string `json:"unknown,omitempty"`
	// Changed counts values that are now other.
	Changed int `json:"changed,omitempty"`
}

// Code classes a refusal for programs; it is one stable word.
type Code string

// The codes.
const (
	CodeVersion     Code = "version"        // a command of a version this build does not know
	CodeMalformed   Code = "malformed"      // no command, or a field of no sense
	CodeTooLong     Code = "too_long"       // a text above its bound
	CodeTooMany     Code = "too_many"       // a table is full
	CodeUnknownKnob Code = "unknown_knob"   // no node declares it
	CodeSyntax      Code = "syntax"         // no value of the knob's type
	CodeRange       Code = "range"          // outside what a node declares
	CodeScope       Code = "scope"          // no scope, or not allowed here
	CodeUnknownNode Code = "unknown_node"   //
	CodeSchema      Code = "unknown_schema" // send the definition with the hash
	CodeRevision    Code = "revision"       // the knob changed meanwhile
	CodeFrozen      Code = "frozen"         //
	CodeReason      Code = "reason"         // a reason must be given
	CodeRollout     Code = "rollout"        // another rollout is running, or none is, or not at that step
	CodeSoaking     Code = "soaking"        // the step has not soaked
	CodeHistory     Code = "history"        // the revision is older than what is kept, or to come
	CodeReused      Code = "id_reused"      // the idempotency key belongs to another command
	CodeExists      Code = "exists"         //
	CodeInvitation  Code = "join_token"     // unknown, expired or used
	CodeRemoved     Code = "removed"        // the node was removed from the fleet
	CodeNoCA        Code = "no_ca"          // the fleet was not made with pushctl init
	CodeUnknownName Code = "unknown_token"  //
)

// Codes of the API, beside those of the state.
const (
	CodePreflight    Code = "preflight"       // nodes would refuse; Refused names them
	CodeGuard        Code = "guard"           // no guard expression, or it does not hold already
	CodeNotLeader    Code = "not_leader"      // Leader says who is
	CodeNoLeader     Code = "no_leader"       // nobody leads at the moment
	CodeUnknownState Code = "outcome_unknown" // the change may have been made, or may still be
	CodeBusy         Code = "busy"            // try again
	CodeToken        Code = "token"           // no token, or one that is not known
	CodeRole         Code = "role"            // the token's role does not allow it
	CodeCrossOrigin  Code = "cross_origin"    // a web page asks
	CodeNotFound     Code = "not_found"       //
	CodeMethod       Code = "method"          //
	CodeTimeout      Code = "timeout"         // nothing was changed
	CodeFailed       Code = "failed"          // the keeper's log says more
)

// Error says why a command was refused, in a sentence for the operator that
// ends with what to do.
type Error struct {
	Code    Code   `json:"code"`
	Knob    string `json:"knob,omitempty"`
	Node    string `json:"node,omitempty"` // whose schema refuses
	Message string `json:"message"`
	// Refused are the nodes that would not take it, of a preflight.
	Refused []Refusal `json:"refused,omitempty"`
	Leader  string    `json:"leader,omitempty"` // API address, of not_leader; empty if not known
	Status  int       `json:"-"`                // of HTTP, set by the client
}

func (e *Error) Error() string { return e.Message }
