package engine

import (
	"context"
	"encoding/hex"
	"errors"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

// A replica that catches up from a damaged leader copies its holes, and still passes every verification. So a damaged
// leader checks that the undamaged replicas have more than it does. Otherwise it records the loss, as a single store does.

// recordSpreadDamage returns true if the others have what this leader lacks, or if clients get a gap for it.
func (in *Integrity) recordSpreadDamage(ctx context.Context, c *nats.Conn, stream string, others []*server.PeerInfo) bool {
	in.damage.mu.Lock()
	damage, salvaged, recorded := in.damage.streams[stream], in.damage.salvaged[stream], in.damage.recorded[stream]
	in.damage.mu.Unlock()
	if damage == nil || recorded {
		return true
	}
	spread, err := in.hasSpread(ctx, c, stream, salvaged, others)
	if err != nil || !spread {
		return err == nil
	}
	if err := markDamaged(c, stream, damage); err != nil {
		return false
	}
	in.log.Error("stored data may be lost, because no undamaged replica has it, or one has copied the damage: check the disk", "stream", stream)
	in.damage.mu.Lock()
	defer in.damage.mu.Unlock()
	in.damage.recorded[stream] = true
	return true
}

// hasSpread compares the numbers of absent records. The server counts a damaged record as present until it is salvaged.
func (in *Integrity) hasSpread(ctx context.Context, c *nats.Conn, stream string, salvaged bool, others []*server.PeerInfo) (bool, error) {
	damaged := 0
	for _, other := range others {
		if other.Offline || !other.Current { // it is compared when it has caught up
			continue
		}
		reply, err := c.RequestWithContext(ctx, absentSubject(other.Name), []byte(stream))
		if errors.Is(err, nats.ErrNoResponders) { // the node has just stopped
			continue
		}
		if err != nil {
			return false, err
		}
		if len(reply.Data) == 0 {
			damaged++
			continue
		}
		theirs, err := strconv.ParseUint(string(reply.Data), 10, 64)
		if err != nil {
			return false, err
		}
		own, err := in.server.absentRecords(stream)
		if err != nil {
			return false, err
		}
		if theirs > own || theirs == own && salvaged {
			return true, nil
		}
	}
	return damaged == copies-1, nil
}

func absentSubject(node string) string { return "push.absent." + hex.EncodeToString([]byte(node)) }

// answerAbsent tells the other replicas the result of absentRecords. The reply is empty for a damaged stream.
func (in *Integrity) answerAbsent() error {
	return in.transport.subscribe(absentSubject(in.node), func(m *nats.Msg) {
		stream := string(m.Data)
		var reply []byte
		if in.damage.list()[stream] == nil {
			absent, err := in.server.absentRecords(stream)
			if err != nil {
				return // the other node asks again
			}
			reply = strconv.AppendUint(nil, absent, 10)
		}
		_ = m.Respond(reply)
	})
}

// absentRecords returns how many positions of a stream have no record on this node. New records do not change it.
func (n *natsServer) absentRecords(stream string) (uint64, error) {
	info, err := n.report(&server.JSzOptions{Account: globalAccount, Streams: true})
	if err != nil {
		return 0, err
	}
	for _, s := range streamsIn(info) {
		if s.Name == stream {
			return s.State.LastSeq - s.State.Msgs, nil
		}
	}
	return 0, errors.New("the stream is not open")
}
