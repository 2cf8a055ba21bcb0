package keeperapi

import (
	"context"
	"net/http"
	"time"
)

// RotateCertificate as RotateRequest.What orders new certificates for the domains of the item "acme".
const RotateCertificate = "certificate"

// ACMEStatus describes the certificates that the leading keeper renews. The fields before Names sum up all domains.
type ACMEStatus struct {
	Domains []string `json:"domains"`
	Serial  string   `json:"serial,omitempty"`     // of the first domain's certificate, hexadecimal
	Expires Time     `json:"expires_ms,omitempty"` // the earliest; 0 while a domain has no certificate
	Next    Time     `json:"next_ms,omitempty"`    // when the next order is due
	Busy    bool     `json:"busy,omitempty"`       // an order is due or in progress
	Error   string   `json:"error,omitempty"`      // why orders have failed
	// Names has the recorded domains, and then the other names of the fleet's certificates.
	Names []DomainStatus `json:"names,omitempty"`
}

// DomainStatus compares one name with the record.
type DomainStatus struct {
	Name      string `json:"name"`
	Directory string `json:"directory,omitempty"`  // of the recorded issuer, without secrets; "" if the name is not recorded
	Serial    string `json:"serial,omitempty"`     // of the certificate in use, hexadecimal
	Expires   Time   `json:"expires_ms,omitempty"` // 0 without a certificate
	Next      Time   `json:"next_ms,omitempty"`    // when the next order is due
	Busy      bool   `json:"busy,omitempty"`       // an order is due or in progress
	Error     string `json:"error,omitempty"`      // why the last order failed
}

// Issuer is an ACME server, and what the keepers need for an account there.
type Issuer struct {
	Directory string `json:"directory,omitempty" toml:"directory"` // URL
	Email     string `json:"email,omitempty" toml:"email,omitempty"`
	CA        string `json:"ca,omitempty" toml:"ca,omitempty"` // PEM roots that verify the server; empty for the system's
	// EABKeyID and EABKey bind the account to one that exists outside ACME. The key is a secret in base64.
	EABKeyID string `json:"eab_key_id,omitempty" toml:"eab_key_id,omitempty"`
	EABKey   string `json:"eab_key,omitempty" toml:"eab_key,omitempty"`
}

// DomainsRequest is the body of POST /v1/domains.
type DomainsRequest struct {
	Add    []string `json:"add,omitempty"`
	Remove []string `json:"remove,omitempty"`
	// Issuer is for the added names. Empty fields keep what is recorded for the name or its directory.
	Issuer Issuer `json:"issuer,omitzero"`
	// Local has the TLS listeners of the hosts' own files, in the syntax of the item "settings", so that they stay open.
	Local string `json:"local,omitempty"`
	// Force allows the removal of the last certificate.
	Force bool `json:"force,omitempty"`
	Ask
}

// The values of DomainChange.Change.
const (
	DomainKept    = "kept"
	DomainAdded   = "added"
	DomainChanged = "changed" // its issuer
	DomainRemoved = "removed"
	DomainAbsent  = "absent" // an earlier request has removed it
)

// DomainChange says what a request does to one name.
type DomainChange struct {
	Name      string `json:"name"`
	Change    string `json:"change"`
	Directory string `json:"directory,omitempty"` // without secrets
}

// DomainsAnswer is the response to a DomainsRequest.
type DomainsAnswer struct {
	Domains []DomainChange `json:"domains"`
	// SettingsRemoved and SettingsAdded are lines of the item "settings". A comment names any scope but the fleet.
	SettingsRemoved []string `json:"settings_removed,omitempty"`
	SettingsAdded   []string `json:"settings_added,omitempty"`
	// Knobs are the items that change. A rollback of them to the revision before Revision undoes the request.
	Knobs    []string  `json:"knobs,omitempty"`
	Revision uint64    `json:"revision,omitempty"` // 0 for a dry run, or if nothing changes
	Warnings []Warning `json:"warnings,omitempty"`
}

// issuerCheckMax is how long the keepers may need to check an issuer.
const issuerCheckMax = 10 * time.Second

// ChangeDomains edits the record of the fleet's domains. It does not wait for certificates.
func (c *Client) ChangeDomains(ctx context.Context, r DomainsRequest) (*DomainsAnswer, error) {
	out := &DomainsAnswer{}
	err := c.change(ctx, http.MethodPost, "/v1/domains", r, out, time.Duration(r.WaitMS)*time.Millisecond+issuerCheckMax)
	return out, err
}
