package revocation

import (
	"cmp"
	"slices"
)

// A back end makes some calls all day, such as logouts, and others when it must act at once, such as bans. So each
// class of entries has its own quota, and the routine classes leave memory for the urgent ones.

// memoryDivisor gives the record its share of the memory limit.
const memoryDivisor = 8

// class is the entries of one call.
type class struct {
	name    string
	urgency urgency
}

// urgency gives some classes the eighths of the record's memory up to limit. Its entries can always fill the eighths
// from floor on, even if the others have exceeded their limit, as after a start with less memory.
type urgency struct{ floor, limit int64 }

func classOf(e *Entry) class {
	routine, frequent, urgent := urgency{0, 4}, urgency{4, 7}, urgency{7, 8}
	switch kind := e.Kind(); {
	case kind == KindBan && e.Effect == Revoked:
		return class{"bans", urgent}
	case kind == KindErasure:
		return class{"erasures", urgent}
	case kind == KindGroup && e.Effect == Revoked:
		return class{"removals", frequent}
	case kind == KindTokens && e.Effect == Revoked:
		return class{"changes of rights", frequent}
	case kind == KindLogin:
		return class{"logouts", routine}
	case kind == KindUnfollow:
		return class{"ended follows", routine}
	case kind >= KindDeletion:
		return class{"deletions", routine}
	}
	return class{"additions and lifted revocations", routine}
}

// quotaKey names the entries that share one orders.max.
type quotaKey struct {
	app string // "" for the names that belong to no application
	class
}

func (k quotaKey) String() string {
	if k.app == "" {
		return k.name
	}
	return k.name + " of " + k.app
}

type quota struct {
	key     quotaKey
	used    int64
	bytes   int64
	refused bool // an entry was refused since FullQuotas last found space
}

// quotaOf returns the index of the quota of the user's application, or else of the group's application. The caller holds r.mu.
func (r *Record) quotaOf(e *Entry) uint16 {
	key := quotaKey{class: classOf(e)}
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

// exceedsMemory reports whether an urgency is refused once it has grown by some bytes. The caller holds r.mu.
func (r *Record) exceedsMemory(u urgency, growth int64) bool {
	eighth := r.config.MemoryLimit / memoryDivisor / 8
	return eighth > 0 && r.bytes+growth > eighth*u.limit && r.bytesOf(u)+growth > eighth*(u.limit-u.floor)
}

func (r *Record) bytesOf(u urgency) (bytes int64) {
	for _, q := range r.quotas {
		if q.key.urgency == u {
			bytes += q.bytes
		}
	}
	return bytes
}

// hasSpace reports whether the quotas and the memory allow further entries. The caller holds r.mu.
func (r *Record) hasSpace(entries []Entry) bool {
	bytes, added := int64(0), map[uint16]int64{}
	for i := range entries {
		index := r.quotaOf(&entries[i])
		added[index]++
		bytes += entries[i].pack().cost()
		if q := &r.quotas[index]; q.used+added[index] > r.config.Knobs.Max.Get() || r.exceedsMemory(q.key.urgency, bytes) {
			q.refused = true
			return false
		}
	}
	return true
}

// FullQuotas describes the quotas that have refused an entry and are still nine tenths full, such as "logouts of shop".
// An overloaded quota has a little space whenever some entries have just expired. byMemory is set if one of them lacks
// memory, rather than having reached orders.max.
func (r *Record) FullQuotas() (full []string, byMemory bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	limit := r.config.Knobs.Max.Get()
	for i := range r.quotas {
		q := &r.quotas[i]
		lacksMemory := r.exceedsMemory(q.key.urgency, r.bytes/9)
		q.refused = q.refused && (q.used >= limit-limit/10 || lacksMemory)
		if q.refused {
			full, byMemory = append(full, q.key.String()), byMemory || lacksMemory
		}
	}
	slices.Sort(full)
	return full, byMemory
}
