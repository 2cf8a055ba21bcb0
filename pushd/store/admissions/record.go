package admissions

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"
)

// GroupsMax limits the groups in one user's record. Beyond it, the groups that were used longest ago are forgotten.
const GroupsMax = 1024

// Record is the stored form of a user's admissions.
type Record struct {
	Groups map[string]Entry `json:"groups"`
	// Complete is the position from which the record is certain, for release 0.9.0. Before it, the user may have been in a group earlier
	// than the group's entry says.
	Complete uint64 `json:"complete"`
	// CompleteAt is when Complete last grew, in ms since 1970.
	CompleteAt int64 `json:"complete_at"`
}

// Entry is a user's admission to one group.
type Entry struct {
	Since uint64 `json:"since"` // the user may read the messages after this position
	Used  int64  `json:"used"`  // when a node last confirmed the entry, in s since 1970
	// After is store.Rights.RightsEnded as the admitting node knew it. A later revocation ends the admission.
	After int64 `json:"after,omitempty"`
	// Ended is set from a removal or revocation until the next admission.
	Ended bool `json:"ended,omitempty"`
	// Removed is not 0 if an earlier admission has ended. It is a position up to which no later one reaches back, and so
	// keeps out a delayed write of the earlier admission.
	Removed uint64 `json:"removed,omitempty"`
}

// Parse returns an empty record for missing or damaged data, which admits nobody.
func Parse(data []byte) Record {
	var r Record
	_ = json.Unmarshal(data, &r)
	return r
}

// Start returns the position after which the user may read a group. ok is false if the user is not admitted.
func (r *Record) Start(group string) (since uint64, ok bool) {
	e, ok := r.Groups[group]
	return e.Since, ok && !e.Ended
}

// endRevoked ends the admissions that are older than a revocation. It reports whether there were any.
func (r *Record) endRevoked(rightsEnded func(group string) int64) (changed bool) {
	for group, e := range r.Groups {
		if !e.Ended && e.After < rightsEnded(group) {
			r.Groups[group] = Entry{Since: e.Since, Ended: true, Removed: max(1, e.Since)}
			changed = true
		}
	}
	return changed
}

// change is one event in a user's membership of a group.
type change struct {
	group     string
	at        uint64
	after     int64 // see Entry.After
	returning bool  // see store.Admission
	ended     bool  // a back end has removed the user
}

// apply reports whether a change needs a write. An entry that is older than renewAfter is written again, because the
// store deletes old records.
func (r *Record) apply(c change, now time.Time, renewAfter time.Duration) (changed bool) {
	if r.Groups == nil {
		r.Groups = map[string]Entry{}
		r.Complete = c.at
	}
	e, known := r.Groups[c.group]
	switch {
	case c.ended:
		e = Entry{Since: c.at, Ended: true, Removed: max(1, c.at)}
	case e.Ended && c.at < e.Since:
		return false
	case !known || e.Ended:
		e = Entry{Since: c.at, After: c.after, Removed: e.Removed}
		if c.returning && !known {
			r.doubt(c.at, now)
		}
	case e.Removed < c.at && c.at < e.Since:
		e.Since = c.at
	case now.Sub(time.Unix(e.Used, 0)) < renewAfter:
		return false
	}
	e.Used = now.Unix()
	r.Groups[c.group] = e
	if len(r.Groups) > GroupsMax {
		r.forgetOldest(c.group)
		r.doubt(c.at, now)
	}
	return true
}

func (r *Record) doubt(upto uint64, now time.Time) {
	r.Complete = max(r.Complete, upto)
	r.CompleteAt = now.UnixMilli()
}

// forgetOldest forgets an eighth of the groups, so that the next joins do not have to sort them again.
func (r *Record) forgetOldest(except string) {
	byUse := slices.SortedFunc(maps.Keys(r.Groups), func(a, b string) int { return cmp.Compare(r.Groups[a].Used, r.Groups[b].Used) })
	for _, group := range byUse[:GroupsMax/8] {
		if group != except {
			delete(r.Groups, group)
		}
	}
}
