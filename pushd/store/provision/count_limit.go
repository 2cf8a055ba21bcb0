package provision

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/streams"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

// A deleted message leaves no trace. The store keeps one message more than inbox.messages_max, so a backlog above the
// limit shows a loss. A raised limit would hide that, so the metadata records the earlier limit.
//
// The server needs tens of milliseconds to find a subject's oldest message in a large store. So the nodes of an
// embedded store apply the limit themselves, and the server has only a backstop. The server applies the limit on an
// external NATS, until a group has its own limit.
const (
	beforeFormat = "%d up to %d"
	// backstop is above every value of inbox.messages_max.
	backstop = 200_000
	// blockPositionsMax is more than a block of the log holds. After a crash, the server can bring back the messages that
	// it has deleted from the front of its first block, so their limits must be kept.
	blockPositionsMax = 1 << 20
	// loweredWait is the time in which all nodes poll a lower limit.
	loweredWait = 4 * streams.PollInterval
)

// CountLimit is how many messages the store keeps of one user or group. Its JSON is the value of streams.MetaCount.
type CountLimit struct {
	ByNodes bool   `json:"-"` // the log may have surplus messages, which readers must skip
	Current int64  `json:"limit"`
	Before  int64  `json:"before"` // the lowest limit under which a remaining message was stored
	Upto    uint64 `json:"upto"`   // the last message that was stored under an earlier limit

	// Only with ByNodes.
	Raised      surplus.Rule `json:"raised,omitempty"`       // earlier, lower limits, whose surplus stays surplus
	Inherited   surplus.Rule `json:"inherited,omitempty"`    // what the server had applied when the nodes took over
	LoweredAt   time.Time    `json:"lowered_at,omitzero"`    // by the server's clock
	LoweredFrom int64        `json:"lowered_from,omitempty"` // the highest limit that a node may have applied at that time

	Grouped *GroupLimits `json:"grouped,omitempty"` // nil if all users and groups have had the same limits; see For
}

// CountLimitOf reads the limit from the state of the message stream.
func CountLimitOf(info *jetstream.StreamInfo) CountLimit {
	config := info.Config
	streams.ResetLimits(&config)
	l := CountLimit{ByNodes: true}
	if config.MaxMsgsPerSubject != backstop || json.Unmarshal([]byte(config.Metadata[streams.MetaCount]), &l) != nil {
		l = CountLimit{Current: config.MaxMsgsPerSubject - 1}
		_, _ = fmt.Sscanf(config.Metadata[streams.MetaBefore], beforeFormat, &l.Before, &l.Upto) // absent until the limit is raised
	}
	l = l.withGroups(config.Metadata[streams.MetaGroups])
	if l.Upto < max(1, info.State.FirstSeq) {
		l.Before = l.Current
		l.Upto = 0
	}
	return l
}

// Rule returns which messages the store keeps, including the one that shows a loss.
func (l CountLimit) Rule() surplus.Rule {
	if l.Current < 0 { // the stream is not open yet
		return nil
	}
	return slices.Concat(l.Raised, l.Inherited, surplus.Rule{{Keep: int32(l.Current + 1), Upto: surplus.Always, Groups: l.groups()}})
}

// DeliveryRule is Rule without the message that shows a loss. It is that of users, unless the limit is a result of For.
func (l CountLimit) DeliveryRule() surplus.Rule {
	rule := l.Rule().For("")
	for i := range rule {
		rule[i].Keep--
	}
	return rule
}

// CleaningRule returns the rule whose surplus may be deleted at a time of the server's clock. The surplus of a lower
// limit stays for a moment, because a node that has not polled that limit yet would report no gap for it.
func (l CountLimit) CleaningRule(now time.Time) surplus.Rule {
	if l.isJustLowered(now) {
		return surplus.Rule{{Keep: int32(max(l.highest(), l.LoweredFrom) + 1), Upto: surplus.Always}}
	}
	return l.Rule()
}

func (l CountLimit) isJustLowered(now time.Time) bool {
	return now.Sub(l.LoweredAt).Abs() < loweredWait
}

// ServerRule returns the rule whose surplus the server has deleted by itself.
func (l CountLimit) ServerRule() surplus.Rule {
	if !l.ByNodes {
		return l.Rule()
	}
	return slices.Concat(l.Inherited, surplus.Rule{{Keep: backstop, Upto: surplus.Always}})
}

// changedTo returns the limit after a change in a stream with this state.
func (l CountLimit) changedTo(limit int64, info *jetstream.StreamInfo) CountLimit {
	l.Raised = slices.DeleteFunc(slices.Clone(l.Raised), func(old surplus.Limit) bool {
		return int64(old.Keep) > limit || old.Upto+blockPositionsMax < info.State.FirstSeq
	})
	switch {
	case limit < l.Current:
		if !l.isJustLowered(info.TimeStamp) {
			l.LoweredFrom = 0
		}
		l.LoweredFrom = max(l.LoweredFrom, l.Current)
		l.LoweredAt = info.TimeStamp
	case limit > l.Current:
		l.Before = min(l.Before, l.Current)
		l.Upto = info.State.LastSeq
		l.Raised = append(l.Raised, surplus.Limit{Keep: int32(l.Current + 1), Upto: l.Upto})
	}
	l.Current = limit
	return l
}

// appliedTo returns a configuration with this limit.
func (l CountLimit) appliedTo(c jetstream.StreamConfig) jetstream.StreamConfig {
	c.MaxMsgsPerSubject = l.Current + 1
	if l.ByNodes {
		c.Metadata = l.recordGroups(c.Metadata)
		text, _ := json.Marshal(l.envelope()) // only numbers and a time
		c.MaxMsgsPerSubject = backstop
		c.Metadata = streams.WithEntry(c.Metadata, streams.MetaCount, string(text))
	} else if l.Upto > 0 {
		c.Metadata = streams.WithEntry(c.Metadata, streams.MetaBefore, fmt.Sprintf(beforeFormat, min(l.Before, l.Current), l.Upto))
	}
	return c
}

// AtBackstop reports whether the server may have deleted records of a subject that has so many.
func AtBackstop(records int64) bool { return records >= backstop }

// Exceeded reports whether a backlog of this length after a position may have lost messages.
func (l CountLimit) Exceeded(after uint64, waiting int64) bool {
	return waiting > l.Current || after < l.Upto && waiting > l.Before
}

// updateMessages gives the message stream a configuration and a limit on the count.
func (p *Provisioner) updateMessages(ctx context.Context, old *jetstream.StreamInfo, want jetstream.StreamConfig, r Retention) (*jetstream.StreamInfo, error) {
	was, limit := CountLimitOf(old), r.messages
	want.MaxMsgsPerSubject = old.Config.MaxMsgsPerSubject
	if was.Grouped != nil || r.groups != "" {
		return p.updateGrouped(ctx, old, want, r)
	}
	if limit == was.Current {
		return p.update(ctx, old, want)
	}
	want = was.changedTo(limit, old).appliedTo(continuing(old, want))
	if want.MaxMsgsPerSubject < old.Config.MaxMsgsPerSubject {
		announced, err := p.announceLimit(ctx, old, limit)
		if err != nil {
			return nil, err
		}
		return p.lowerServerLimit(ctx, announced, want)
	}
	info, err := p.replace(ctx, old, want)
	if err != nil || limit < was.Current {
		return info, err
	}
	return p.replace(ctx, info, was.changedTo(limit, info).appliedTo(want)) // the old limit covers what was stored meanwhile
}

// takeOverCount moves the limit from the server to the nodes. After a failure, the next poll tries again.
func (p *Provisioner) takeOverCount(ctx context.Context, info *jetstream.StreamInfo) *jetstream.StreamInfo {
	l := CountLimitOf(info)
	if l.ByNodes || p.client.External && p.client.Knobs.Groups() == "" || p.config.Gateway {
		return info
	}
	l.Inherited = l.Rule().Until(info.State.LastSeq)
	l.Upto = min(l.Upto, info.State.LastSeq+1)
	l.ByNodes = true
	changed, err := p.replace(ctx, info, l.appliedTo(info.Config))
	if err != nil {
		return info
	}
	return changed
}

// WithServerLimit returns the configuration with which the server applies the limit that the nodes apply in c. It leaves
// other streams as they are, and also one with limits of groups, or a paused one, whose limits a restore may have raised.
func WithServerLimit(c jetstream.StreamConfig) jetstream.StreamConfig {
	info := &jetstream.StreamInfo{Config: c}
	l := CountLimitOf(info)
	if !l.ByNodes || l.Grouped != nil || streams.PauseOf(info) != nil {
		return c
	}
	l.ByNodes = false
	c.Metadata = maps.Clone(c.Metadata)
	delete(c.Metadata, streams.MetaCount)
	delete(c.Metadata, streams.MetaBefore)
	return l.appliedTo(c)
}

// announceLimit makes readers report a gap for every backlog above a limit, and deletes nothing. The replicas apply a new
// configuration independently, so a follower can delete messages while the leader still reports the old limit.
func (p *Provisioner) announceLimit(ctx context.Context, old *jetstream.StreamInfo, limit int64) (*jetstream.StreamInfo, error) {
	if old.Config.Replicas <= 1 {
		return old, nil
	}
	l := CountLimitOf(old)
	l.Before = min(l.Before, limit)
	l.Upto = old.State.LastSeq + 1
	return p.replace(ctx, old, l.appliedTo(old.Config))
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
		unsure.Metadata = streams.WithEntry(want.Metadata, streams.MetaBefore, fmt.Sprintf(beforeFormat, -1, info.State.LastSeq+1))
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
