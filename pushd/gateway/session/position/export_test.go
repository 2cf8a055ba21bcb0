package position

func (t *Tracker) AwaitsFollows(slot uint32) bool { return t.follows.awaited(slot) }

// RetryNow ends the pause after a failed read.
func (m *Mailboxes) RetryNow() { m.backlog.retries[0].next = 0 }

func (m *Mailboxes) Behind(slot uint32) bool { return m.table.boxes[m.table.first[slot]].Behind() }

func (m *Mailboxes) SetBufferPosition(slot, pos uint32) { m.table.boxes[m.table.first[slot]].pos = pos }
