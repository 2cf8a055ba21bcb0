package pushdapi

import (
	"context"
	"net/http"
	"strings"
	"time"
)

// Impact says which users of a fleet are not served. One node assesses it for the whole fleet, and all nodes report it.
type Impact struct {
	At        time.Time  `json:"at"`
	By        string     `json:"by"`                  // the node that has assessed it
	Nodes     int        `json:"nodes"`               // whose counts it includes
	Incidents []Incident `json:"incidents,omitempty"` // the largest share first
	Notices   []Incident `json:"notices,omitempty"`   // changes without evidence of harm

	Acknowledged []Incident `json:"acknowledged,omitempty"` // which still last

	UsualSilent float64 `json:"usual_silent,omitempty"` // the usual share of silent users, from 0 to 1

	LockedOut int64 `json:"locked_out,omitempty"` // users who cannot get in or keep returning in vain; an estimate
	Unwatched bool  `json:"unwatched,omitempty"`  // no node has tried a test login at a public URL for a minute

	Reported map[string]int64 `json:"reported,omitempty"` // users whose clients report a failure, by stage

	TestLogins map[string]bool `json:"test_logins,omitempty"` // whether the latest one has passed, by URL or domain

	Samples    Samples    `json:"samples,omitzero"`
	Activity   []Activity `json:"activity,omitempty"`    // now, and then up to ten minutes ago
	UsualUsers int64      `json:"usual_users,omitempty"` // the peak of the connected users, which fades within minutes
}

// Samples counts the recent logins of clients with a reportUrl. Older ones fade.
type Samples struct {
	Offered float64 `json:"offered"`
	Asked   float64 `json:"asked"`   // the part of Offered that the nodes have asked for a report
	Arrived float64 `json:"arrived"` // the part of Asked whose report has arrived
}

// Activity is the traffic of a fleet at one time.
type Activity struct {
	At         time.Time `json:"at"`
	Users      int64     `json:"users"`
	Logins     float64   `json:"logins"`     // per second
	Deliveries float64   `json:"deliveries"` // likewise
}

// Incident is one way in which the users of one application are not served.
type Incident struct {
	Code     string    `json:"code"` // as in Problem
	App      string    `json:"app,omitempty"`
	Severity string    `json:"severity,omitempty"` // as in Problem; a notice has none
	Since    time.Time `json:"since"`
	Users    int64     `json:"users"` // an estimate; 0 if only messages can be counted
	Share    float64   `json:"share"` // of the users, or else of the messages; from 0 to 1
	Message  string    `json:"message"`
	Evidence string    `json:"evidence,omitempty"` // what the nodes have counted, and what to check
	// Symptom is set if Evidence does not name a cause, so that a problem of a component explains more.
	Symptom bool     `json:"symptom,omitempty"`
	Next    string   `json:"next,omitempty"`  // the command to run next
	Nodes   []string `json:"nodes,omitempty"` // that have counted the failures; empty for the fleet as a whole

	Ack *Acknowledged `json:"ack,omitempty"`

	// Cohort names the users who fare worse than the others, such as "network 203.0.113.0/24". Compared has the shares.
	Cohort   string `json:"cohort,omitempty"`
	Compared string `json:"compared,omitempty"`

	// Together counts the users of this incident and all others who are silent or unserved beyond the usual. It is 0
	// unless they are clearly more than Users. Share then refers to them.
	Together int64 `json:"together,omitempty"`

	Peak   float64 `json:"peak,omitempty"`   // the highest Share so far, which decides the severity
	Common string  `json:"common,omitempty"` // what the victims have in common, compared with the other users
	Cause  string  `json:"cause,omitempty"`  // Evidence without its changing figures; empty if it has none
}

// Acknowledged says who has acknowledged an incident, and how large the incident was then.
type Acknowledged struct {
	By     string    `json:"by"`
	At     time.Time `json:"at"`
	Reason string    `json:"reason,omitempty"`
	Users  int64     `json:"users"`
	Share  float64   `json:"share"`
}

// Acknowledgement is the body of POST /v1/impact/ack.
type Acknowledgement struct {
	App    string `json:"app,omitempty"`  // "" is every application
	Code   string `json:"code,omitempty"` // "" is every code
	Reason string `json:"reason,omitempty"`
}

// Covers reports whether an acknowledgement applies to an incident.
func (a Acknowledgement) Covers(i *Incident) bool {
	return (a.App == "" || a.App == i.App) && (a.Code == "" || a.Code == i.Code)
}

// Acknowledge stops incidents from counting as problems in the whole fleet, and returns them.
func (c *Client) Acknowledge(ctx context.Context, a Acknowledgement) (ended []Incident, err error) {
	err = c.do(ctx, http.MethodPost, "/v1/impact/ack", nil, a, &ended)
	return ended, err
}

// The paths that test messages take, as in SeriesKey.Part. A test login has its domain or URL there.
const (
	TestRoute = "route" // from one node through an owner to another node
	TestStore = "store" // from one node through the store to another node
	TestAPI   = "api"   // a connection to the API listener of another node
)

// TestURL returns the URL of a test login's path.
func TestURL(path string) string {
	if strings.Contains(path, "://") {
		return path
	}
	return "https://" + path
}
