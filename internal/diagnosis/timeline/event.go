// Package timeline keeps the operational history of a node or a keeper, and merges the histories
// of a fleet into one list.
package timeline

import (
	"fmt"
	"math"
	"strconv"
	"time"
)

// The kinds of events.
const (
	KindNode        = "node" // starts, stops and restarts, and the keepers' view of them
	KindUpgrade     = "upgrade"
	KindDrain       = "drain"
	KindKnob        = "knob"
	KindToken       = "token"
	KindKeeper      = "keeper"
	KindStore       = "store"
	KindLink        = "link"
	KindPartitions  = "partitions"
	KindCertificate = "certificate"
	KindClock       = "clock"
	KindProbe       = "probe"
	KindRevocation  = "revocation" // calls that take rights or data back, and removed signing keys
	KindIncident    = "incident"   // harm to users: its start, its end, and acknowledgements
)

// Kinds lists all kinds of events.
func Kinds() []string {
	return []string{KindNode, KindUpgrade, KindDrain, KindKnob, KindToken, KindRevocation, KindKeeper, KindStore, KindLink, KindPartitions, KindCertificate, KindClock, KindProbe, KindIncident}
}

// Event is one change.
type Event struct {
	At   time.Time `json:"at"`
	Kind string    `json:"kind"`
	// Text is the same in all processes that observe the same change. Detail holds the rest.
	Text   string `json:"text"`
	Detail string `json:"detail,omitempty"`
	By     string `json:"by,omitempty"`     // the token, user or signal that caused it; empty if no request did
	Shared bool   `json:"shared,omitempty"` // other processes may report the same change
}

// String is the event as a sentence, without its time.
func (e Event) String() string {
	text := e.Text
	if e.Detail != "" {
		text += ", " + e.Detail
	}
	if e.By != "" {
		text += " (by " + e.By + ")"
	}
	return text
}

// History is the response to GET /v1/timeline of a node or a keeper. Its times are by that
// process's clock as it is set now.
type History struct {
	Now     time.Time `json:"now"`
	From    time.Time `json:"from"`              // no event since then was evicted
	Events  []Event   `json:"events"`            // the oldest first
	Failing string    `json:"failing,omitempty"` // why new events are not saved to disk
	// Replicated are the events that a keeper derives from the state that all keepers share.
	Replicated []Event `json:"replicated,omitempty"`
}

// ParseMaxAge reads the query parameter max_age, in seconds. An empty text means no limit.
func ParseMaxAge(text string) (time.Duration, error) {
	if text == "" {
		return math.MaxInt64, nil
	}
	seconds, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return 0, fmt.Errorf("max_age=%.40q: expected a whole number of seconds", text)
	}
	return time.Duration(seconds) * time.Second, nil
}

// FormatMaxAge writes an age for ParseMaxAge, rounded up.
func FormatMaxAge(age time.Duration) string {
	return strconv.FormatInt(min(max(0, int64(age/time.Second)+1), math.MaxUint32), 10)
}
