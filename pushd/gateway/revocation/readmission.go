package revocation

import "time"

// removal identifies one entry about a group.
type removal struct {
	user, group string
	stamp       int64
}

// Readmitted must be called when a user is in a group. If the user has been removed from it or erased before, it returns
// the time since which this node knows that they are back. Otherwise it returns the zero time.
func (r *Record) Readmitted(user, group string) time.Time {
	since := r.backInGroup(user, group)
	if e, erased := r.erasureOf(user); erased && group != "" && e.Stamp > since.UnixMicro() {
		return time.UnixMicro(e.Stamp)
	}
	return since
}

func (r *Record) backInGroup(user, group string) time.Time {
	bucket := bucketOf(user)
	e, known := r.find(bucket, user, group)
	switch {
	case !known || e.Kind() != KindGroup || e.Effect == Added:
		return time.Time{}
	case e.Effect == Lifted:
		return time.UnixMicro(e.Stamp)
	}
	p, key := r.partOf(bucket), removal{e.User, e.Subject, e.Stamp}
	p.mu.Lock()
	defer p.mu.Unlock()
	if current, _ := search(p.buckets[bucket], user, group); current.Stamp != e.Stamp { // it was replaced meanwhile
		return time.Now()
	}
	if p.readmitted == nil {
		p.readmitted = map[removal]time.Time{}
	}
	if p.readmitted[key].IsZero() {
		p.readmitted[key] = time.Now()
	}
	return p.readmitted[key]
}
