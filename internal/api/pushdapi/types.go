// Package pushdapi holds the types of pushd's server and admin API and a
// client for them. A snapshot type is written once here and rendered as table,
// JSON, CSV or metrics elsewhere.
package pushdapi

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/pushfleet/pushfleet/internal/text/quantity"
)

// Windows is one quantity decayed over 1, 10 and 100 s.
type Windows struct {
	S1   float64 `json:"1s"`
	S10  float64 `json:"10s"`
	S100 float64 `json:"100s"`
}

// Of returns the window of 1, 10 or 100 seconds; any other number is 10.
func (w Windows) Of(seconds int) float64 {
	switch seconds {
	case 1:
		return w.S1
	case 100:
		return w.S100
	}
	return w.S10
}

// Knob is one knob with its value.
type Knob struct {
	Name    string    `json:"name"`
	Type    string    `json:"type"` // int, bytes, duration, float, bool, enum
	Unit    string    `json:"unit,omitempty"`
	Value   string    `json:"value"`
	Default string    `json:"default"`
	Min     string    `json:"min,omitempty"`
	Max     string    `json:"max,omitempty"`
	Values  []string  `json:"values,omitempty"`
	Acts    string    `json:"acts"` // live, new connections, restart
	Risk    string    `json:"risk"` // low, medium, high
	Help    string    `json:"help"`
	Source  string    `json:"source"` // default, config, admin
	At      time.Time `json:"at,omitzero"`
	Why     string    `json:"why,omitempty"`
}

// KnobSet asks for a change; the answer is KnobChange.
type KnobSet struct {
	Value  string `json:"value"`
	Why    string `json:"why,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
	IfRev  uint64 `json:"if_rev,omitempty"` // refuse unless the node is at this revision
}

// KnobChange says what was changed.
type KnobChange struct {
	Name     string `json:"name"`
	Old      string `json:"old"`
	New      string `json:"new"`
	Acts     string `json:"acts"`
	Revision uint64 `json:"revision"`
	DryRun   bool   `json:"dry_run,omitempty"`
}

// Version is the answer to GET /v1/version.
type Version struct {
	Version string `json:"version"`
	Commit  string `json:"commit,omitempty"`
	Go      string `json:"go"`
	Node    string `json:"node"`
	Place   *Place `json:"place,omitempty"` // nil from a program that does not say
	// Replaced says whether another file has been installed at the path of a node's binary.
	Replaced *bool `json:"replaced,omitempty"`
}

// Error is every error body of the APIs.
type Error struct {
	Code    string `json:"code"` // one word, stable
	Message string `json:"error"`
	Status  int    `json:"-"` // HTTP status; set by the client
}

func (e *Error) Error() string { return e.Message }

// Duration is a time.Duration written in JSON as "250ms", "1m30s" or a number
// of seconds.
type Duration time.Duration

// MarshalJSON writes the duration as a string.
func (d Duration) MarshalJSON() ([]byte, error) { return json.Marshal(time.Duration(d).String()) }

// UnmarshalJSON reads a string as quantity.APIDuration does, or seconds.
func (d *Duration) UnmarshalJSON(b []byte) error {
	var seconds float64
	if err := json.Unmarshal(b, &seconds); err == nil {
		*d = Duration(seconds * float64(time.Second))
		return nil
	}
	var s string
	if err := json.Unmarshal(b, &s); err != nil {
		return err
	}
	v, err := quantity.APIDuration(s)
	if err != nil {
		return fmt.Errorf("%.40s is not a duration such as \"30s\" or a number of seconds without quotes", b)
	}
	*d = Duration(v)
	return nil
}
