// Package certstate has the state of a certificate as the APIs report it. The public Go packages depend on it, so it
// reads no files and imports no other module.
package certstate

import "time"

// Certificate is the state of a certificate that a program serves.
type Certificate struct {
	Flag    string    `json:"flag"` // that names its file
	Expires time.Time `json:"expires"`
	Failing string    `json:"failing,omitempty"` // why newer files are not in use
	// EndsWithCA is set if the keepers cannot extend the certificate, because their CA expires too.
	EndsWithCA bool `json:"ends_with_ca,omitempty"`
	// LastQuarter is when the last quarter of the lifetime begins. It is zero for a CA.
	LastQuarter time.Time `json:"last_quarter,omitzero"`
}
