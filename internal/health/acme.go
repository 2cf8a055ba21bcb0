package health

import (
	"time"
)

// renewalFailing reports once, although each keeper passes on the leader's status.
func renewalFailing(v *View) []Finding {
	for _, k := range v.Keepers {
		s := k.Status.ACME
		if s == nil || s.Error == "" {
			continue
		}
		message := "cannot obtain a certificate for " + Names(s.Domains) + ": " + s.Error
		if s.Expires != 0 {
			message += "; the certificate in use expires on " + s.Expires.Go().UTC().Format(time.DateOnly)
		}
		return []Finding{finding(message, k.Status.LeaderID)}
	}
	return nil
}
