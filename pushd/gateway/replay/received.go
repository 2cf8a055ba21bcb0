package replay

// A connected user's buffer would fill up with messages that the client has had for a long time. At a message every few
// minutes, they would take more memory than everything else that the node keeps for the user.

// DropBefore drops the messages that were published before a time, in ns of the node's clock, and the holes between them.
// The caller has evidence that the user's only client has received these messages.
func (b Buffer) DropBefore(published int64) {
	if b.count == 0 {
		return
	}
	messages := b.shard.pool.config.Messages
	var seen, old, segmentLeft uint32
	for e := range b.all {
		if e.msg != 0 && messages.Meta(e.msg).At >= published {
			break
		}
		seen++
		segmentLeft = max(segmentLeft, 1) - 1 + e.segmentLength()
		if e.msg != 0 && segmentLeft == 0 {
			old = seen
		}
	}
	for keep := b.count - old; b.count > keep; {
		b.dropOldest()
	}
}
