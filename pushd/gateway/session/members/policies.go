package members

import (
	"reflect"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// A connection must be counted out of exactly the presence groups that it was counted into. So each loop keeps its own
// version of the item groups, and changes it together with its counts.

func (m *Set) hasPresence(group string) bool {
	return m.node.RouterKnobs.Policies.Under(m.policies, group).Presence
}

func (m *Set) anyPresence() bool { return m.node.RouterKnobs.Policies.AnyPresence(m.policies) }

// ApplyPolicies counts the connections into the groups that have got a member list, and out of those that have lost it.
func (m *Set) ApplyPolicies() {
	lookup := m.node.RouterKnobs.Policies
	old := m.policies
	m.policies = lookup.Table()
	if reflect.DeepEqual(old, m.policies) {
		return
	}
	for slot := uint32(1); slot < m.conns.High(); slot++ {
		c := m.conns.Conn(slot)
		if c.State() == conn.StateFree {
			continue
		}
		for _, group := range m.GroupNames(c) {
			if has := m.hasPresence(group); has != lookup.Under(old, group).Presence {
				m.countConnection(slot, c, group, has)
			}
		}
	}
}
