package setup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/pushfleet/pushfleet/internal/durable"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// pendingInit has the secrets of a new fleet until init has given them to the operator.
type pendingInit struct {
	Format     int        `json:"format"`
	AdminToken string     `json:"admin_token"`
	SigningKey string     `json:"signing_key,omitempty"` // PEM
	Retired    string     `json:"retired_cas,omitempty"`
	Result     initResult `json:"result"`
}

const pendingFormat = 1

// pendingFile is in a directory that the services cannot write to.
func (h *host) pendingFile() string { return h.path("etc/pushd/init-pending.json") }

func (h *host) savePending(p pendingInit) error {
	p.Format = pendingFormat
	text, err := json.Marshal(p)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(h.pendingFile()), 0o755); err != nil {
		return err
	}
	return durable.WriteFile(h.pendingFile(), text, 0o600)
}

// deliverPending saves the context and the signing key, and returns the join tokens that have not expired.
// The result is empty if an earlier init has finished.
func (h *host) deliverPending(o *app.Options) (*initResult, error) {
	text, err := os.ReadFile(h.pendingFile())
	if errors.Is(err, fs.ErrNotExist) {
		return &initResult{}, nil
	}
	if err != nil {
		return nil, err
	}
	var p pendingInit
	if json.Unmarshal(text, &p) != nil || p.Format != pendingFormat {
		return nil, fmt.Errorf("%s is damaged or has another format: repeat init with the release that began it", h.pendingFile())
	}
	e, _, err := h.enrollment()
	if err != nil {
		return nil, err
	}
	r := &p.Result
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
