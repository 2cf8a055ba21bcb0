package node

// Forwarder is inbox.Inbox.Forwarder; "" while there is no inbox.
func (n *Node) Forwarder() string {
	if b := n.inbox.now.Load(); b != nil {
		return b.Forwarder()
	}
	return ""
}
