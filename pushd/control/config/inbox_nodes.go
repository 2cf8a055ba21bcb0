package config

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/config/settings"
)

func inboxNodesKeys() []key {
	return []key{
		{Name: "inbox_nodes", Flag: "inbox-nodes", Group: groupFleet, Arg: "NAME", Help: "apply --inbox only on the nodes with these names, so that all nodes can have the same flags; repeatable",
			Value: settings.List(func(c *Config) *[]string { return &c.InboxNodes })},
	}
}

// applyInboxNodes takes the replica from a node that --inbox-nodes does not name.
func (c *Config) applyInboxNodes() {
	if len(c.InboxNodes) > 0 && !slices.Contains(c.InboxNodes, c.NodeName) {
		c.Fleet.Inbox = 0
	}
}
