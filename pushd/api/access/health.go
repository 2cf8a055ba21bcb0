package access

import (
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

const expiryWarning = 14 * 24 * time.Hour

// Expiring describes the tokens that are still in use near their end: in their last 14 days, or in the last quarter of
// a shorter life. A token that was replaced stops counting after a twentieth of that time.
func (b *Book) Expiring(now time.Time) (all []string) {
	for _, g := range *b.grants.Load() {
		used, end := g.used.last.Load(), g.Expires()
		if used == nil || !end.After(now) {
			continue
		}
		warning := min(expiryWarning, end.Sub(g.token.At.Go())/4)
		if end.Sub(used.At.Go()) < warning && now.Sub(used.At.Go()) < warning/20 {
			all = append(all, g.Name+" at "+end.UTC().Format("2006-01-02 15:04 MST"))
		}
	}
	slices.Sort(all)
	return all
}

// Apps returns the application of each token whose users and groups all belong to one, including removed tokens.
func (b *Book) Apps() map[string]string {
	apps := map[string]string{}
	for _, t := range slices.Backward(*b.revoked.Load()) {
		apps[t.Name] = appOf(&t.Rights)
	}
	for _, g := range *b.grants.Load() {
		apps[g.Name] = appOf(&g.Rights)
	}
	return apps
}

func appOf(r *keeperapi.Rights) (app string) {
	for _, pattern := range slices.Concat(r.Users, r.Groups) {
		prefix, _, found := strings.Cut(pattern, ":")
		if !found || app != "" && prefix != app {
			return ""
		}
		app = prefix
	}
	return app
}
