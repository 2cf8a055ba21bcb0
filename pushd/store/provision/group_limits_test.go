package provision

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/config/grouppolicy"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

func changeGroups(info *jetstream.StreamInfo, groups grouppolicy.Limits) {
	was := RetentionOf(info)
	want := was
	want.groups = groups
	info.State.LastSeq += 10
	info.Config = CountLimitOf(info).groupedAs(was, want, info).appliedTo(info.Config)
}

func newGroupedStream() *jetstream.StreamInfo {
	info := &jetstream.StreamInfo{TimeStamp: time.Now(), State: jetstream.StreamState{FirstSeq: 1}}
	info.Config = CountLimit{ByNodes: true, Current: 100}.appliedTo(jetstream.StreamConfig{MaxAge: time.Hour})
	return info
}

// Release 0.9.0 reads only streams.MetaCount.
func TestTheLastReleaseSeesTheHighestCount(t *testing.T) {
	info := newGroupedStream()
	changeGroups(info, "chat\t5000\t0\n")
	old := *info
	old.Config.Metadata = map[string]string{streams.MetaCount: info.Config.Metadata[streams.MetaCount]}
	if rule := CountLimitOf(&old).Rule(); rule.KeepAt(1) != 5001 || CountLimitOf(info).Current != 100 {
		t.Errorf("the last release applies %v, and this one %+v", rule, CountLimitOf(info))
	}
	info.Config.Metadata[streams.MetaCount] = `{"limit":100}` // it was allowed to lower the limit
	if l := CountLimitOf(info).For(streams.GroupPrefix + "chat"); l.Current != 100 {
		t.Errorf("a group still seems to have the limit %d", l.Current)
	}
}

func TestForgottenLimitsCauseAGap(t *testing.T) {
	info := newGroupedStream()
	for i := range 100 {
		changeGroups(info, grouppolicy.Limits(fmt.Sprintf("%s\t%d\t0\n", strings.Repeat("x", 250), 1000+i)))
	}
	l := CountLimitOf(info)
	if size := len(info.Config.Metadata[streams.MetaGroups]); size > earlierBytesMax+1000 || !l.Exceeded(5, 0) || l.Exceeded(info.State.LastSeq, 1) {
		t.Errorf("the record has %d bytes, and gaps up to position %d", size, l.Upto)
	}
}
