package broker

import (
	"bytes"
	"cmp"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/retained"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// keepLast makes a message the last value of its group on this node. The data null clears the value.
// stamp is that of retained.Value.
func (b *batch) keepLast(s *message.Message, stamp int64) {
	now, limit := time.Now(), b.p.Router.PolicyOf(s.Group.View()).RetainTTL
	v := retained.Value{Group: string(s.Group.Val), Stamp: stamp, Expires: now.Add(min(cmp.Or(s.TTL, limit), limit))}
	if !bytes.Equal(bytes.TrimSpace(s.Data), []byte("null")) {
		v.Tail = s.RetainedTail()
	}
	b.p.Router.Retained.Set(v)
}
