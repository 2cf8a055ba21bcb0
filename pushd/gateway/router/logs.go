package router

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/grouplog"
)

// LogOf returns the log of a group by the group's index, unless the group has lost its members. The index 0 stands for
// broadcasts.
func (g *Groups) LogOf(idx uint32) grouplog.Log {
	if idx == 0 {
		return g.Logs.Of([]byte(grouplog.Broadcasts))
	}
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.Logs.At(g.indexes.row(idx))
}

// dropLog ends the log of a group that has no members, and reports whether it has none.
func (g *Groups) dropLog(group string) bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	empty := group != grouplog.Broadcasts && g.find([]byte(group)).index == 0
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
