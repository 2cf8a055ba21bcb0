package health

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// renewalFailing reports each name once, although each keeper passes on the leader's status.
func renewalFailing(v *View) (all []Finding) {
	for _, k := range v.Keepers {
		s := k.Status.ACME
		if s == nil || s.Error == "" {
			continue
		}
		for _, n := range s.Names {
			if n.Error != "" {
				all = append(all, finding(renewalFailure(n), k.Status.LeaderID))
			}
		}
		return all
	}
	return nil
}

func renewalFailure(n keeperapi.DomainStatus) string {
	message := "cannot obtain a certificate for " + n.Name + ": " + n.Error
	if n.Expires == 0 {
		return message + "; pushctl domain remove gives the name up"
	}
	return message + "; the certificate in use expires on " + n.Expires.Go().UTC().Format(time.DateOnly)
}
