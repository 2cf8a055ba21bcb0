package mailbox

// RetryNow ends the pause after a failed read.
func (m *Set) RetryNow() { m.backlog.retries[0].next = 0 }
