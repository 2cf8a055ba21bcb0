package session

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
)

// CloseUnauthorized closes the connections without a token that have a user or group which now needs authorization.
// It checks all of them in one loop iteration, so that no later message reaches them. Call it on the loop.
func (t *Table) CloseUnauthorized() {
	for slot := uint32(1); slot < t.conns.High(); slot++ {
		c := t.conns.Conn(slot)
		if c.State() != conn.StateOpen || !t.node.Access.Anonymous(c) && !c.Queue.Dialect {
			continue
		}
		if err := t.members.CheckNames(slot, c); err != nil {
			t.out.End(slot, output.Graceful, push.CloseAuth, err.Error())
		}
	}
}

// ApplyPolicies brings the connections into line with a change of the groups' policies.
func (t *Table) ApplyPolicies() {
	t.members.ApplyPolicies()
	t.CloseUnauthorized()
}
