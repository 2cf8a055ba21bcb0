package fleet

import (
	"slices"
	"time"
)

// Quiet is described at conn.Others.
func (f *Fleet) Quiet(groups []string, period time.Duration, done func(quiet bool)) {
	if !f.linked.Load() && !f.apart.Load() {
		done(false)
		return
	}
	since := f.now() - period
	groups = slices.DeleteFunc(slices.Clone(groups), func(group string) bool { return f.router.GroupAge(group) > period })
	f.doSoon(func() {
		// Only the owners know about the groups to which this node was not subscribed for the whole period.
		names := f.namesOf(nil, slices.DeleteFunc(groups, func(group string) bool { return f.lingering.inherited[group] }))
		finish := func(quiet bool) {
			for _, name := range names {
				quiet = quiet && f.core.QuietSince(name, since)
			}
			done(quiet)
		}
		f.core.Flush()
		waits := f.core.Await(names, finish)
		if !waits {
			finish(true)
		}
	})
}
