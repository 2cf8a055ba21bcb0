package provision

import (
	"context"
	"fmt"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// JetStream deletes a user's oldest message without a trace. The stream keeps one message more than
// inbox.messages_max, so a backlog above the limit shows a loss. A raised limit would hide that, so the metadata
// records the earlier limit.
const (
	metaBefore   = "pushfleet.before"
	beforeFormat = "%d up to %d"
)

// CountLimit is how many messages the stream keeps of one user or group.
type CountLimit struct {
	Current int64
	before  int64  // the lowest limit under which a remaining message was stored
	upto    uint64 // the last message that was stored under an earlier limit
}

// CountLimitOf reads the limit from the state of the message stream.
func CountLimitOf(info *jetstream.StreamInfo) CountLimit {
	l := CountLimit{Current: info.Config.MaxMsgsPerSubject - 1}
	if _, err := fmt.Sscanf(info.Config.Metadata[metaBefore], beforeFormat, &l.before, &l.upto); err != nil || l.upto < info.State.FirstSeq {
		l.before, l.upto = l.Current, 0
	}
	return l
}

// Exceeded reports whether a backlog of this length after a position may have lost messages.
func (l CountLimit) Exceeded(after uint64, waiting int64) bool {
	return waiting > l.Current || after < l.upto && waiting > l.before
}

// raiseCountLimit gives a stream a configuration that keeps more messages per user, and records the old limit.
func (p *Provisioner) raiseCountLimit(ctx context.Context, old *jetstream.StreamInfo, want jetstream.StreamConfig) (info *jetstream.StreamInfo, err error) {
	was, info := CountLimitOf(old), old
	for range 2 { // the second time with what was stored meanwhile
		want.Metadata = streams.WithEntry(want.Metadata, metaBefore, fmt.Sprintf(beforeFormat, min(was.before, was.Current), info.State.LastSeq))
		info, err = p.replace(ctx, info, want)
		if err != nil {
			return nil, err
		}
	}
	return info, nil
}

// lowerServerLimit gives a stream a configuration with which the server keeps fewer messages per user.
//
// The server first counts each subject's surplus, and then deletes that many messages, even if a write has deleted the
// surplus meanwhile. So all nodes hold their writes back. They do that only for a short time, and the metadata gives
// every earlier position a gap unless the server has finished by then.
func (p *Provisioner) lowerServerLimit(ctx context.Context, old *jetstream.StreamInfo, want jetstream.StreamConfig) (info *jetstream.StreamInfo, err error) {
	inTime := false
	p.config.PauseWrites(ctx, func(paused context.Context) {
		info, err = p.find(ctx, streams.Messages)
		if err != nil {
			return
		}
		unsure := want
		unsure.Metadata = streams.WithEntry(want.Metadata, metaBefore, fmt.Sprintf(beforeFormat, -1, info.State.LastSeq+1))
		if !identical(&info.Config, &old.Config) {
			err = errChanged
			return
		}
		var s jetstream.Stream
		s, err = p.client.JS.UpdateStream(ctx, unsure) // a repeated request could succeed before the deletions end
		if err == nil {
			inTime = paused.Err() == nil || s.CachedInfo().State.LastSeq == info.State.LastSeq
			info = s.CachedInfo()
		}
	})
	if err != nil || !inTime {
		return info, err
	}
	return p.replace(ctx, info, want)
}
