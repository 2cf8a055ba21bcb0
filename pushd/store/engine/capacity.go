package engine

import (
	"context"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
)

// replicaStoreMax is the disk limit that a replica gives its server: in effect, none. Each server checks
// a stream's new configuration against its own limit. A replica that refuses the change keeps all of its
// old limits and deletes messages that the others keep, while the leader reports success. Callers
// therefore check a new size with Capacity before they request it.
const replicaStoreMax = 1 << 56

const (
	capacitySubject = "push.capacity"
	capacityWait    = time.Second
)

// answerCapacity tells other nodes how many bytes this replica had available for streams when it started.
func (r *Replica) answerCapacity() error {
	return r.transport.subscribe(capacitySubject, func(m *nats.Msg) {
		_ = m.Respond(strconv.AppendInt(nil, r.capacity, 10)) // the other node asks again
	})
}

// Capacity returns the bytes that the replica with the smallest disk can hold, and whether all replicas
// have answered. It returns 0 if no replica has answered. Single store nodes and external servers
// never answer, because they enforce their own limits.
func Capacity(ctx context.Context, c *nats.Conn) (smallest int64, all bool) {
	ctx, cancel := context.WithTimeout(ctx, capacityWait)
	defer cancel()
	replies, err := c.SubscribeSync(c.NewInbox())
	if err != nil {
		return 0, false
	}
	defer func() { _ = replies.Unsubscribe() }() // fails only for a closed connection
	if c.PublishRequest(capacitySubject, replies.Subject, nil) != nil {
		return 0, false
	}
	for range copies {
		m, err := replies.NextMsgWithContext(ctx)
		if err != nil {
			return smallest, false
		}
		bytes, err := strconv.ParseInt(string(m.Data), 10, 64)
		if err != nil {
			return smallest, false
		}
		if smallest == 0 || bytes < smallest {
			smallest = max(bytes, 1)
		}
	}
	return smallest, true
}
