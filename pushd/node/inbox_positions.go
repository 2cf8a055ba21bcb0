package node

// FollowsLoaded is inbox.Inbox.FollowsLoaded; false while there is no inbox.
func (r *inboxRoom) FollowsLoaded() bool {
	b := r.now.Load()
	return b != nil && b.FollowsLoaded()
}

// Began is inbox.Inbox.Began, or the last message that was read while there is no inbox.
func (r *inboxRoom) Began() uint64 {
	if b := r.now.Load(); b != nil {
		return b.Began()
	}
	return r.last.Load()
}

// rewound moves all connections back to the end of a store that was restored.
func (r *inboxRoom) rewound(to uint64) {
	for _, w := range r.n.workers.All {
		w.Call(func() { w.Table.RewindMail(to) })
	}
}
