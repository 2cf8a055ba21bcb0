package pushdapi

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/lockout"
)

// The requests whose outcomes a node counts.
const (
	RequestConnect   = "connect"
	RequestSubscribe = "subscribe"
	RequestPublish   = "publish"
	RequestDeliver   = "deliver"
	RequestWebhook   = "webhook"
	RequestTLS       = "tls"     // handshakes of clients
	RequestAPITLS    = "api_tls" // handshakes of back ends
	RequestCommand   = "command" // a client's up, publish, login and history
	RequestCORS      = "cors"    // HTTP requests of web pages on another origin; a browser discards the response to a failed one

	// These count only failures, so they have no success rate.
	RequestInvalid = "invalid" // connections without a valid request, which mostly come from scanners
	RequestBlocked = "blocked" // connections that an address list, a ban or a PROXY header kept out

	// These have only a Series.
	RequestClose       = "close"        // sessions that end without the client's wish
	RequestResume      = "resume"       // gaps for clients that return
	RequestStore       = "store"        // stored messages that are given up
	RequestUnacked     = "unacked"      // clients that leave stored messages unacknowledged
	RequestSlowLogin   = "slow_login"   // logins that take over 2 s, or are abandoned
	RequestSlowPublish = "slow_publish" // likewise, requests of back ends
	RequestUnsent      = "unsent"       // messages that the server API refuses, by token and by the application of their receivers
	RequestDelay       = "delay"        // clients that are written a message over 1 s after it was published
	RequestLate        = "late"         // clients that do not read or answer in time
	RequestUnhandled   = "unhandled"    // clients whose application has not finished a message within Overdue
	RequestReconnect   = "reconnect"    // clients whose messages wait for a connection beyond Overdue, or are skipped
	RequestIsolated    = "isolated"     // clients of a node that is cut off from its fleet
	RequestUnverified  = "unverified"   // reports and refused tokens for which nobody vouches, by stage; see ReportedToken for the others
	RequestLatePublish = "late_publish" // messages that a back end publishes later after their event than its token allows, by token
	RequestSample      = "sample"       // logins of clients with a reportUrl, by SampleOffered, SampleAsked and SampleArrived
	RequestTest        = "test"         // the nodes' own test messages and logins; see TestRoute
)

// RatedRequests returns the requests that have a success rate, in the order of a client's life.
func RatedRequests() []string {
	return []string{RequestTLS, RequestCORS, RequestConnect, RequestSubscribe, RequestCommand, RequestAPITLS, RequestPublish, RequestDeliver, RequestWebhook}
}

// Outcome counts one kind of request. Publishes, deliveries and webhooks have no Clients, and their
// row without App is the total of the node. For other requests, that row has the clients without an application.
type Outcome struct {
	Request string `json:"request"`
	App     string `json:"app,omitempty"`

	// Since the node started. An upgrade resets some of the counts.
	Total        uint64 `json:"total"`
	RefusedTotal uint64 `json:"refused_total"`

	// In the last 10 to 20 s.
	Succeeded uint64 `json:"succeeded"`
	Refused   uint64 `json:"refused"`
	Clients   int64  `json:"refused_clients"`         // estimated number of different clients that were refused
	Users     int64  `json:"refused_users,omitempty"` // the part of Clients that has a session or names a user, unlike scanners
	Reason    string `json:"reason,omitempty"`        // the most frequent error code
	Source    string `json:"source,omitempty"`        // a client address, page origin or API token name that was refused with that code
	Detail    string `json:"detail,omitempty"`        // the latest error message for that code; see redact.Message

	// Streak has a hash of up to 64 different users who were refused in the last minute, with no success since.
	Streak       []uint16 `json:"streak,omitempty"`
	StreakReason string   `json:"streak_reason,omitempty"` // the latest error code

	Rate        Windows `json:"rate"` // requests per second
	RefusedRate Windows `json:"refused_rate"`
}

// InTotal reports whether the row without an application includes this row's counts.
func (o *Outcome) InTotal() bool {
	return o.App != "" && (o.Request == RequestPublish || o.Request == RequestDeliver || o.Request == RequestWebhook)
}

// Plus adds the rates of each window.
func (w Windows) Plus(o Windows) Windows {
	return Windows{S1: w.S1 + o.S1, S10: w.S10 + o.S10, S100: w.S100 + o.S100}
}

// HealthInput is what a node's health rules need beyond its public statistics.
type HealthInput struct {
	Isolated                       bool                         // the node is cut off from its fleet
	BroadcastRate                  int64                        // the knob broadcast.rate_max
	OOMKills                       int64                        // recent crashes that came with an OOM kill on the machine
	CrashInterval                  time.Duration                // the longest time between two of the recent crashes
	APIMessages, APIRefusals       []TrafficRow                 // by token
	Failures                       []Series                     // of clients, without Counts
	Online                         map[string]Online            // by application, where "" is the node
	Sampled                        []SampledUser                // at most 1,024 of each application
	Attempts                       lockout.Report               // of the last seconds
	Harms                          []keeperapi.Harm             // as of the last step of Series
	TokenApps                      map[string]string            // the application of each token that is limited to one
	ExpiringTokens                 []string                     // in use and near their end, each with its name and time
	AppDrops                       map[string]map[string]uint64 // by application and reason
	CheckPublished, CheckDelivered uint64                       // this process's test messages, which Totals includes
	SilentOwner                    string                       // the node that confirms no test subscription of this node
	UnreachableReplicas            []string                     // each with its address and the error; tested only while the store has a problem
	ExhaustedQuota                 float64                      // the CPU quota in cores, while it throttles the process
}

// MemoryLimit is the memory of the machine or of a control group, whichever has the least left.
type MemoryLimit struct {
	UsedBytes int64 `json:"used_bytes"` // by all its processes, without the page cache
	MaxBytes  int64 `json:"max_bytes"`
}

// PacketLoss describes a sample of the connections that were sent data in about the last 20 s.
type PacketLoss struct {
	Sampled int64 `json:"sampled"`
	Lossy   int64 `json:"lossy"` // that lose at least 4 % of their segments
	Stuck   int64 `json:"stuck"` // the part of Lossy that retransmits full-size segments without success
}

// Add adds another sample.
func (p *PacketLoss) Add(o PacketLoss) {
	p.Sampled += o.Sampled
	p.Lossy += o.Lossy
	p.Stuck += o.Stuck
}

// LoadExhaustedQuota is the name of HealthInput.ExhaustedQuota in the load that a node reports to the keepers.
const LoadExhaustedQuota = "cpu.exhausted_quota"

// The progress of the item "settings", in the load that a node reports to the keepers.
const (
	LoadSettingsApplied = "settings.applied" // the last revision whose settings were in force
	LoadSettingsFailed  = "settings.failed"  // the last revision whose settings could not be applied, if any

	LoadSettingsOverridden = "settings.overridden" // how many of them a flag or variable gives another value, if any
)
