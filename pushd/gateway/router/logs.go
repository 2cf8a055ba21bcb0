package router

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/grouplog"
)

// LogOf returns the log of a group by the group's index, or nil.
func (g *Groups) LogOf(idx uint32) *grouplog.Log {
	return g.Logs.Of([]byte(g.GroupName(idx)))
}

// HoldLog opens the log of a group as if a member had come and gone. It returns nil if there are too many.
func (g *Groups) HoldLog(group string) *grouplog.Log {
	idx, err := g.GroupJoin(group, 0)
	if err != nil {
		return nil
	}
	defer g.GroupLeave(idx, 0)
	return g.Logs.Open(group)
}

// dropLog ends the log of a group that has no members, and reports whether it has none.
func (g *Groups) dropLog(group string) bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	empty := g.byName[group] == nil
	if empty {
		g.Logs.Drop(group)
	}
	return empty
}

func (g *Groups) expireLogs() {
	for _, group := range g.Logs.Expire() {
		g.dropLog(group)
	}
}
