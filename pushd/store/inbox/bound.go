package inbox

import (
	"context"
	"fmt"

	"github.com/nats-io/nats.go/jetstream"
)

// The store drops a user's oldest message and leaves no trace. It keeps one more than
// inbox.messages_max, so that who has more than that waiting is known to lack some. Once the
// knob is raised that is true no more, so the stream remembers the bound before.
const (
	metaBefore = "pushfleet.before"
	formBefore = "%d up to %d"
)

// bound is how many messages the stream keeps of one user or group.
type bound struct {
	now    int64
	before int64  // the lowest one under which messages that are kept were stored
	upto   uint64 // the last of those
}

func boundOf(info *jetstream.StreamInfo) *bound {
	b := &bound{now: info.Config.MaxMsgsPerSubject - 1}
	if _, err := fmt.Sscanf(info.Config.Metadata[metaBefore], formBefore, &b.before, &b.upto); err != nil || b.upto < info.State.FirstSeq {
		b.before, b.upto = b.now, 0
	}
	return b
}

// over tells whether some may be missing among so many that wait behind a position.
func (b *bound) over(after uint64, waiting int64) bool {
	return waiting > b.now || after < b.upto && waiting > b.before
}

// raiseBound gives a stream a configuration that keeps more messages per user, and records the old limit.
func (b *Inbox) raiseBound(ctx context.Context, old *jetstream.StreamInfo, want jetstream.StreamConfig) (info *jetstream.StreamInfo, err error) {
	was, upto := boundOf(old), old.State.LastSeq
	for range 2 { // the second time with what was stored meanwhile
		want.Metadata = withEntry(want.Metadata, metaBefore, fmt.Sprintf(formBefore, min(was.before, was.now), upto))
		if info, err = b.replace(ctx, want); err != nil {
			return nil, err
		}
		upto = info.State.LastSeq
	}
	return info, nil
}
