package setup

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// installStandby sets up the keeper of a spare host. Its certificate is from a CA that is discarded, so it opens nothing,
// but makes the configuration valid.
func (h *host) installStandby(e *keeperapi.Enrolled) error {
	ca, err := pki.NewCA("standby", time.Now())
	if err != nil {
		return err
	}
	b := e.Node
	if b.Cert, err = pki.Issue(ca, h.Applicant, keeperapi.PartKeeper, time.Now()); err != nil {
		return err
	}
	if err := durable.WriteFile(h.identity(keeper).Path(identity.StandbyFile), nil, 0o600); err != nil {
		return err
	}
	return h.installProgram(keeper, &b, h.keeperConfig())
}

// hasKeeper reports whether init or join has set this host up, and the host has the keeper's role.
func (h *host) hasKeeper() bool {
	return h.installed != nil && exists(string(h.identity(keeper))) && !h.identity(keeper).OnStandby()
}
