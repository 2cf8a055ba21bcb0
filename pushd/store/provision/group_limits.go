package provision

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/config/grouppolicy"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

// If groups have their own limits, the server gets the highest age, and the nodes apply each subject's age like its
// count: readers skip what is too old, and the cleaner deletes all of that but the newest message, which shows the loss.
//
// streams.MetaGroups then has the whole CountLimit, and streams.MetaCount only the highest count. Release 0.9.0 reads the
// latter, so inbox.trim_max keeps it from deleting the messages of those groups.

// earlierBytesMax limits the record of earlier limits, which every poll and every read parses.
const earlierBytesMax = 24 << 10

// GroupLimits is the part of a CountLimit that exists only while groups have, or have had, their own limits.
type GroupLimits struct {
	Now     Ages   `json:"now"`
	Earlier []Ages `json:"earlier,omitempty"` // what they have expired stays expired
}

// Ages says how long messages are kept.
type Ages struct {
	Default time.Duration      `json:"default"`
	Groups  grouppolicy.Limits `json:"groups,omitempty"`
	Until   time.Time          `json:"until,omitzero"` // by the server's clock; zero for the current ages
}

func (a Ages) of(group string) time.Duration { return cmp.Or(a.Groups.Of(group).Age, a.Default) }

func (a Ages) shortest() time.Duration {
	shortest := a.Default
	for own := range a.Groups.All() {
		shortest = min(shortest, cmp.Or(own.Age, a.Default))
	}
	return shortest
}

func (l CountLimit) groups() grouppolicy.Limits {
	if l.Grouped == nil {
		return ""
	}
	return l.Grouped.Now.Groups
}

// highest returns the highest count of any subject.
func (l CountLimit) highest() int64 { return max(l.Current, l.groups().Highest().Messages) }

// envelope returns the value of streams.MetaCount.
func (l CountLimit) envelope() CountLimit {
	if l.Grouped == nil {
		return l
	}
	return CountLimit{Current: l.highest(), Before: l.Before, Upto: l.Upto}
}

// withGroups undoes envelope, unless release 0.9.0 has changed the limit since.
func (l CountLimit) withGroups(text string) CountLimit {
	whole := CountLimit{ByNodes: true}
	if text == "" || !l.ByNodes || json.Unmarshal([]byte(text), &whole) != nil || whole.highest() != l.Current {
		return l
	}
	return whole
}

// recordGroups returns metadata with the right streams.MetaGroups.
func (l CountLimit) recordGroups(metadata map[string]string) map[string]string {
	if l.Grouped == nil {
		metadata = maps.Clone(metadata)
		delete(metadata, streams.MetaGroups)
		return metadata
	}
	text, _ := json.Marshal(l) // only numbers, texts and times
	return streams.WithEntry(metadata, streams.MetaGroups, string(text))
}

// For returns the limit on the count of one subject. Without For, a CountLimit is that of users.
func (l CountLimit) For(subject string) CountLimit {
	if l.Grouped == nil {
		return l
	}
	group := streams.GroupOf(subject)
	l.Current = cmp.Or(l.groups().Of(group).Messages, l.Current)
	l.Raised = l.Raised.For(group)
	l.Grouped = nil
	return l
}

// HasOwnCount reports whether a subject is a group with its own messages_max.
func (l CountLimit) HasOwnCount(subject string) bool {
	return l.Grouped != nil && l.groups().Of(streams.GroupOf(subject)).Messages != 0
}

// Cutoff returns the time up to which a subject's messages have expired, in ms since 1970. It is 0 if the server alone
// expires them.
func (l CountLimit) Cutoff(subject string, now time.Time) int64 {
	if l.Grouped == nil {
		return 0
	}
	group := streams.GroupOf(subject)
	return l.cutoffBy(now, func(a Ages) time.Duration { return a.of(group) })
}

// LatestCutoff returns the highest Cutoff of any subject.
func (l CountLimit) LatestCutoff(now time.Time) int64 {
	if l.Grouped == nil {
		return 0
	}
	return l.cutoffBy(now, Ages.shortest)
}

func (l CountLimit) cutoffBy(now time.Time, age func(Ages) time.Duration) int64 {
	cutoff := now.Add(-age(l.Grouped.Now)).UnixMilli()
	for _, earlier := range l.Grouped.Earlier {
		cutoff = max(cutoff, earlier.Until.Add(-age(earlier)).UnixMilli())
	}
	return cutoff
}

// MayCleanExpired reports whether a stream can have expired messages that the server keeps, and all nodes know their limit.
func (l CountLimit) MayCleanExpired(info *jetstream.StreamInfo) bool {
	return l.LatestCutoff(info.TimeStamp) > info.TimeStamp.Add(-info.Config.MaxAge).UnixMilli() && !l.isJustLowered(info.TimeStamp)
}

// groupedAs is changedTo for limits that involve groups. One change can raise the limits of some groups and lower those of
// others, so it counts as both. It leaves Before alone, because Raised shows each subject's losses exactly.
func (l CountLimit) groupedAs(was, want Retention, info *jetstream.StreamInfo) CountLimit {
	now := info.TimeStamp
	if !l.isJustLowered(now) {
		l.LoweredFrom = 0
	}
	l.LoweredFrom, l.LoweredAt = max(l.LoweredFrom, l.highest()), now
	l.Raised = slices.DeleteFunc(slices.Clone(l.Raised), func(old surplus.Limit) bool { return old.Upto+blockPositionsMax < info.State.FirstSeq })
	l.Raised = append(l.Raised, surplus.Limit{Keep: int32(was.messages + 1), Upto: info.State.LastSeq, Groups: was.groups})
	var earlier []Ages
	if l.Grouped != nil {
		earlier = slices.DeleteFunc(slices.Clone(l.Grouped.Earlier), func(a Ages) bool { return now.Sub(a.Until) > grouppolicy.AgeMax })
	}
	l.Current = want.messages
	l.Grouped = &GroupLimits{Now: Ages{Default: want.age, Groups: want.groups}, Earlier: append(earlier, Ages{was.age, was.groups, now})}
	return l.withinSize()
}

// withinSize forgets the oldest limits if they take too much space. Every position from their time then gets a gap.
func (l CountLimit) withinSize() CountLimit {
	for {
		text, _ := json.Marshal([]any{l.Raised, l.Grouped.Earlier})
		switch {
		case len(text) <= earlierBytesMax:
			return l
		case len(l.Grouped.Earlier) > len(l.Raised): // its positions have left the log
			l.Grouped.Earlier = l.Grouped.Earlier[1:]
		default:
			l.Before, l.Upto = -1, max(l.Upto, l.Raised[0].Upto)
			l.Raised = l.Raised[1:]
		}
	}
}

// updateGrouped is updateMessages for limits that involve groups.
func (p *Provisioner) updateGrouped(ctx context.Context, old *jetstream.StreamInfo, want jetstream.StreamConfig, r Retention) (*jetstream.StreamInfo, error) {
	limit, was := CountLimitOf(old), RetentionOf(old)
	if was.messages == r.messages && was.age == r.age && was.groups == r.groups {
		return p.update(ctx, old, want)
	}
	want = continuing(old, want)
	info, err := p.replace(ctx, old, limit.groupedAs(was, r, old).appliedTo(want))
	if err != nil || info.State.LastSeq == old.State.LastSeq {
		return info, err
	}
	return p.replace(ctx, info, limit.groupedAs(was, r, info).appliedTo(want)) // the old limits cover what was stored meanwhile
}
