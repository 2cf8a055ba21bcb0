package preflight

import (
	"context"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
	"github.com/pushfleet/pushfleet/pushd/meter/service"
)

// Some limits apply only when a client connects or subscribes. A rollout cannot see their harm, which comes when the
// open connections have been replaced. So they are compared with those connections beforehand.

// countWait is shorter than the keepers wait for a check. Connections that were not counted by then are left out.
const countWait = 500 * time.Millisecond

// Usage is what the node's open connections use.
type Usage struct {
	Each   func(ctx context.Context, visit func(*session.Use)) // calls visit for one connection at a time
	Groups func() int64                                        // that have members
}

// Lockouts describes the limits that a change lowers below what the open connections use.
func (u Usage) Lockouts(changes []knob.Change) (all []keeperapi.Refusal) {
	ctx, cancel := context.WithTimeout(context.Background(), countWait)
	defer cancel()
	for _, change := range changes {
		limit, lowered := lowers(change)
		if !lowered {
			continue
		}
		if text := u.excess(ctx, change.Name, limit); text != "" {
			all = append(all, keeperapi.Refusal{Knob: change.Name, Reason: text})
		}
	}
	return all
}

// lowers returns the new value of a limit, and whether it is stricter than the old value.
func lowers(change knob.Change) (limit int64, lowered bool) {
	before, _ := strconv.ParseInt(change.Old, 10, 64) // it is a number if the new value is
	limit, err := strconv.ParseInt(change.New, 10, 64)
	if change.Name == "conns.address_max" || strings.HasSuffix(change.Name, ".conns_max") { // 0 is no limit
		return limit, limit > 0 && (before == 0 || limit < before)
	}
	return limit, err == nil && limit < before
}

// excess returns "" unless the knob is one of these limits, and the connections exceed it.
func (u Usage) excess(ctx context.Context, name string, limit int64) string {
	switch app, isApp := strings.CutSuffix(strings.TrimPrefix(name, "app."), ".conns_max"); {
	case isApp:
		return sharedExcess(ctx, u, limit, func(use *session.Use) (string, bool) { return "the application " + app, use.App == app })
	case name == "conns.max":
		return sharedExcess(ctx, u, limit, func(*session.Use) (string, bool) { return "the node", true })
	case name == "conns.address_max":
		return sharedExcess(ctx, u, limit, func(use *session.Use) (netip.Addr, bool) { return use.Site, use.Site.IsValid() })
	case name == "user.sessions_max":
		return sharedExcess(ctx, u, limit, func(use *session.Use) (userHash, bool) { return userHash(service.Hash(use.User)), use.User != "" })
	case name == "conn.users_max":
		return u.ownExcess(ctx, limit, "users", func(use *session.Use) int { return use.Users })
	case name == "conn.groups_max":
		return u.ownExcess(ctx, limit, "groups", func(use *session.Use) int { return use.Groups })
	case name == "groups.max" && u.Groups() > limit:
		return fmt.Sprintf("%s groups have members, so clients would be refused groups when they reconnect", units.Count(u.Groups()))
	}
	return ""
}

// userHash stands for a user, whose name must not reach the keepers' log.
type userHash uint32

func (userHash) String() string { return "one user" }

// sharedExcess checks a limit on the connections that have the same owner.
func sharedExcess[Owner comparable](ctx context.Context, u Usage, limit int64, ownerOf func(*session.Use) (Owner, bool)) string {
	counts := map[Owner]int64{}
	var largest Owner
	var excess int64
	u.Each(ctx, func(use *session.Use) {
		owner, counted := ownerOf(use)
		if !counted {
			return
		}
		counts[owner]++
		if counts[owner] > limit {
			excess++
		}
		if counts[owner] > counts[largest] {
			largest = owner
		}
	})
	if excess == 0 {
		return ""
	}
	return fmt.Sprintf("%v has %s, so %s would be locked out when they reconnect", largest, units.Plural(counts[largest], "connection"), units.Count(excess))
}

// ownExcess checks a limit on the users or groups of each connection.
func (u Usage) ownExcess(ctx context.Context, limit int64, what string, count func(*session.Use) int) string {
	var over int64
	u.Each(ctx, func(use *session.Use) {
		if int64(count(use)) > limit {
			over++
		}
	})
	if over == 0 {
		return ""
	}
	return fmt.Sprintf("%s would lose %s when they reconnect", units.Plural(over, "connection"), what)
}
