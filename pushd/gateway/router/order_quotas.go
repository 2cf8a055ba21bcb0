package router

import (
	"cmp"
	"slices"
	"time"
)

// quotaKey names the orders that share one orders.max. Logouts are routine, so they must not use up the space for bans.
type quotaKey struct {
	app     string // "" for the names that belong to no application
	logouts bool
}

func (k quotaKey) String() string {
	kind := "bans and membership overrides"
	if k.logouts {
		kind = "logouts"
	}
	if k.app == "" {
		return kind
	}
	return kind + " of " + k.app
}

// quota counts the orders of one key, including expired orders that have not been swept yet.
type quota struct {
	used    int64
	refused bool // an order was refused since FullQuotas last found space
}

// quotaOf returns the quota of the user's application, or else of the group's application. The lock is held.
func (o *Orders) quotaOf(s subject) *quota {
	key := quotaKey{logouts: isLoginBan(s.group)}
	if app := cmp.Or(o.apps.Of(s.user), o.apps.Of(s.group)); app != nil {
		key.app = app.Name
	}
	if o.quotas == nil {
		o.quotas = map[quotaKey]*quota{}
	}
	if o.quotas[key] == nil {
		o.quotas[key] = &quota{}
	}
	return o.quotas[key]
}

// reaches reports whether a quota has so many orders. It drops expired orders first, at most once per second.
// The lock is held.
func (o *Orders) reaches(q *quota, limit int64, now time.Time) bool {
	if q.used >= limit && now.Sub(o.swept) > time.Second {
		for user := range o.users {
			o.keep(user, func(e order) bool { return now.Before(e.until) })
		}
		o.swept = now
	}
	return q.used >= limit
}

// FullQuotas describes the quotas that have refused an order and are still nine tenths full, such as
// "logouts of shop". An overloaded quota has a little space whenever some orders have just expired.
func (o *Orders) FullQuotas() (full []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	limit := o.knobs.OrdersMax.Get()
	for key, q := range o.quotas {
		q.refused = q.refused && o.reaches(q, limit-limit/10, time.Now())
		if q.refused {
			full = append(full, key.String())
		}
	}
	slices.Sort(full)
	return full
}
