package revocation

import (
	"cmp"
	"slices"
)

// quotaKey names the entries that share one orders.max. Logouts and deletions are routine, so they must not use up the
// space for bans.
type quotaKey struct {
	app   string // "" for the names that belong to no application
	class string
}

func (k quotaKey) String() string {
	if k.app == "" {
		return k.class
	}
	return k.class + " of " + k.app
}

type quota struct {
	key     quotaKey
	used    int64
	refused bool // an entry was refused since FullQuotas last found space
}

// isAboutData reports whether entries of a kind keep a restore from bringing something back.
func isAboutData(k Kind) bool { return k >= KindErasure }

// quotaOf returns the index of the quota of the user's application, or else of the group's application. The caller holds r.mu.
func (r *Record) quotaOf(e *Entry) uint16 {
	key := quotaKey{class: "bans and membership overrides"}
	switch kind := e.Kind(); {
	case isAboutData(kind):
		key.class = "deletions"
	case kind == KindLogin || kind == KindTokens:
		key.class = "logouts"
	}
	if app := cmp.Or(r.config.Apps.Of(e.User), r.config.Apps.Of(e.Subject)); app != nil {
		key.app = app.Name
	}
	i := slices.IndexFunc(r.quotas, func(q quota) bool { return q.key == key })
	if i < 0 {
		i = len(r.quotas)
		r.quotas = append(r.quotas, quota{key: key})
	}
	return uint16(i)
}

// FullQuotas describes the quotas that have refused an entry and are still nine tenths full, such as
// "logouts of shop". An overloaded quota has a little space whenever some entries have just expired.
func (r *Record) FullQuotas() (full []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	limit := r.config.Knobs.Max.Get()
	for i := range r.quotas {
		q := &r.quotas[i]
		q.refused = q.refused && q.used >= limit-limit/10
		if q.refused {
			full = append(full, q.key.String())
		}
	}
	slices.Sort(full)
	return full
}
