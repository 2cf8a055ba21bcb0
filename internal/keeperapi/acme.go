package keeperapi

// RotateCertificate as RotateRequest.What orders a new certificate for the domains of the item "acme".
const RotateCertificate = "certificate"

// ACMEStatus describes the certificate that the leading keeper renews.
type ACMEStatus struct {
	Domains []string `json:"domains"`
	Serial  string   `json:"serial,omitempty"`     // hexadecimal
	Expires Time     `json:"expires_ms,omitempty"` // 0 while no certificate covers all domains
	Next    Time     `json:"next_ms,omitempty"`    // when the next order is due
	Busy    bool     `json:"busy,omitempty"`       // an order is in progress
	Error   string   `json:"error,omitempty"`      // why the last order failed
}
