package router

import (
	"hash/maphash"
	"maps"
	"time"
)

// versions decides between the orders of different nodes about the same thing: the highest stamp wins.
// A version outlasts its order for as long as another node could still hold an earlier order, so a
// node that was cut off cannot bring back a ban that has been lifted.
type versions struct {
	of     map[subject]version
	erased map[uint64]version // by the hash of a user, whose name must not be kept
	seed   maphash.Seed
	swept  time.Time
}

// subject has no group for the ban of a user.
type subject struct{ user, group string }

type version struct {
	stamp int64 // see Order
	until time.Time
}

func (v *versions) stampOf(s subject) int64 {
	stamp := v.of[s].stamp
	if !isBan(s.group) && len(v.erased) > 0 {
		stamp = max(stamp, v.erased[maphash.String(v.seed, s.user)].stamp)
	}
	return stamp
}

func (v *versions) set(s subject, stamp int64, until time.Time) {
	if v.of == nil {
		v.of = map[subject]version{}
	}
	if old := v.of[s].until; old.After(until) {
		until = old
	}
	v.of[s] = version{stamp, until}
}

// erase replaces the versions of a user's overrides with one that does not name the user.
func (v *versions) erase(user string, ttl time.Duration) {
	if v.erased == nil {
		v.erased, v.seed = map[uint64]version{}, maphash.MakeSeed()
	}
	now := time.Now()
	maps.DeleteFunc(v.of, func(s subject, _ version) bool { return s.user == user && !isBan(s.group) })
	maps.DeleteFunc(v.erased, func(_ uint64, old version) bool { return now.After(old.until) })
	v.erased[maphash.String(v.seed, user)] = version{now.UnixMicro(), now.Add(ttl)}
}

// sweepVersions drops expired versions. At twice orders.max, it drops all versions of ended orders.
func (o *Orders) sweepVersions(now time.Time) {
	v := &o.versions
	full := int64(len(v.of)) > 2*max(o.knobs.OrdersMax.Get(), o.count.Load())
	if !full && now.Sub(v.swept) < time.Minute {
		return
	}
	v.swept = now
	maps.DeleteFunc(v.of, func(s subject, old version) bool { return now.After(old.until) || full && o.find(s).until.Before(now) })
}
