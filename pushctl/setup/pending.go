package setup

import (
	"path/filepath"

	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// pendingInit has the secrets of a new fleet until init has given them to the operator.
type pendingInit struct {
	AdminToken string     `json:"admin_token"`
	SigningKey string     `json:"signing_key,omitempty"` // PEM
	Retired    string     `json:"retired_cas,omitempty"`
	Result     initResult `json:"result"`
}

// deliverPending saves the context and the signing key, and returns the join tokens that have not expired.
// The result is empty if an earlier init has finished.
func (h *host) deliverPending(o *app.Options) (*initResult, error) {
	p := h.journal.Init
	if p == nil {
		return &initResult{}, nil
	}
	e, _, err := h.enrollment()
	if err != nil {
		return nil, err
	}
	r := new(p.Result)
	if o.Now().After(r.Expires) {
		r.HostTokens, r.OperatorToken = nil, ""
	}
	r.Context, err = o.SaveContext(e.Settings.Name, e.Node.Keepers, e.Node.Roots, p.Retired, p.AdminToken)
	if err != nil || p.SigningKey == "" {
		return r, err
	}
	r.SigningKey = filepath.Join(r.Context.Dir, "client-tokens.key")
	return r, durable.WriteFile(r.SigningKey, []byte(p.SigningKey), 0o600)
}
