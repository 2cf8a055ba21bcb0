package provision

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// bytesMin is the smallest size to which a lack of disk space reduces a new store.
const bytesMin = 16 << 20

// dedupWindow is how long the store remembers a message ID.
const dedupWindow = time.Minute

// configure gives all streams the limits r; old is the message stream, or nil if there is none.
// If the server cannot reserve r.bytes, the size is halved until it fits, but not below least.
func (p *Provisioner) configure(ctx context.Context, old *jetstream.StreamInfo, r Retention, least int64) (info *jetstream.StreamInfo, err error) {
	wanted := r.bytes
	r.bytes, err = p.fitToReplicas(ctx, old != nil, r.bytes, least)
	if err != nil {
		return nil, err
	}
	for ; ; r.bytes = max(r.bytes/2, least) {
		err = p.configureSides(ctx, r)
		if err == nil {
			info, err = p.configureMessages(ctx, old, r)
		}
		switch {
		case !natsformat.LacksSpace(err):
			if err == nil && r.bytes < wanted && (old == nil || r.bytes != old.Config.MaxBytes) {
				p.client.Log.Warn("inbox: the disk is too small for inbox.bytes_max; the store uses a lower limit", "bytes", r.bytes)
			}
			return info, err
		case r.bytes <= least:
			return nil, fmt.Errorf("the store cannot reserve %d MiB for messages: free disk space, or raise max_file_store of an external NATS server: %w", r.bytes>>20, err)
		}
	}
}

func (p *Provisioner) configureMessages(ctx context.Context, old *jetstream.StreamInfo, r Retention) (*jetstream.StreamInfo, error) {
	want := p.messagesConfig(r)
	if old != nil {
		return p.updateMessages(ctx, old, want, r)
	}
	// A new stream starts above every sequence number of a lost one, so an old position yields a gap.
	want.FirstSeq = p.client.Shard.FirstPosition(time.Now())
	want.Metadata = map[string]string{streams.MetaTicketKeys: streams.NewTicketKey()}
	if p.client.External {
		want.Metadata[metaFleet] = strings.Join(p.config.Fleet(), " ")
	}
	limit := CountLimit{ByNodes: !p.client.External, Current: r.messages, Before: r.messages}
	if r.groups != "" {
		limit.ByNodes, limit.Grouped = true, &GroupLimits{Now: Ages{Default: r.age, Groups: r.groups}}
	}
	return p.create(ctx, limit.appliedTo(want))
}

func (p *Provisioner) configureSides(ctx context.Context, r Retention) error {
	for _, want := range p.sideConfigs(r) {
		old, err := p.find(ctx, want.Name)
		switch {
		case errors.Is(err, jetstream.ErrStreamNotFound):
			_, err = p.create(ctx, want)
			if errors.Is(err, jetstream.ErrStreamNameAlreadyInUse) {
				err = nil
			}
		case err == nil:
			// JetStream enforces a lower size at once, which would delete cursors and subscriptions.
			want.MaxBytes = max(want.MaxBytes, min(old.Config.MaxBytes, 2*int64(old.State.Bytes)))
			_, err = p.update(ctx, old, want)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *Provisioner) messagesConfig(r Retention) jetstream.StreamConfig {
	return jetstream.StreamConfig{
		Name: streams.Messages, Subjects: streams.MessageSubjects(), Storage: jetstream.FileStorage, Replicas: p.client.Replicas,
		MaxAge: r.longestAge(), MaxBytes: r.bytes, AllowDirect: true, Duplicates: dedupWindow, SubjectTransform: streams.PausedTransform()}
}

// sideConfigs describes the streams of ack cursors and durable subscriptions.
func (p *Provisioner) sideConfigs(r Retention) []jetstream.StreamConfig {
	return []jetstream.StreamConfig{
		{Name: streams.Acks, Subjects: []string{streams.AckPrefix + "*"}, Storage: jetstream.FileStorage, Replicas: p.client.Replicas,
			MaxMsgsPerSubject: 1, MaxAge: 2 * r.longestAge(), MaxBytes: r.bytes / 4, AllowDirect: true, Duplicates: time.Second},
		{Name: streams.Follows, Subjects: []string{streams.FollowsPrefix + "*"}, Storage: jetstream.FileStorage, Replicas: p.client.Replicas,
			MaxMsgsPerSubject: 1, MaxBytes: r.bytes / 8, Discard: jetstream.DiscardNew, Duplicates: time.Second},
	}
}

func (p *Provisioner) find(ctx context.Context, name string) (*jetstream.StreamInfo, error) {
	return p.repeat(ctx, func(ctx context.Context) (jetstream.Stream, error) { return p.client.JS.Stream(ctx, name) })
}

func (p *Provisioner) create(ctx context.Context, c jetstream.StreamConfig) (*jetstream.StreamInfo, error) {
	return p.repeat(ctx, func(ctx context.Context) (jetstream.Stream, error) { return p.client.JS.CreateStream(ctx, c) })
}

var errChanged = errors.New("another node has changed the store's configuration at the same time")

// replace gives a stream the configuration c, which was derived from old. JetStream has no conditional update, so each
// attempt first checks that old is still current. A repeated request could otherwise undo the pause of a restore.
func (p *Provisioner) replace(ctx context.Context, old *jetstream.StreamInfo, c jetstream.StreamConfig) (*jetstream.StreamInfo, error) {
	return p.repeat(ctx, func(ctx context.Context) (jetstream.Stream, error) {
		s, err := p.client.JS.Stream(ctx, c.Name)
		switch {
		case err != nil:
			return nil, err
		case identical(&s.CachedInfo().Config, &c): // by another node, or by an attempt that got no response
			return s, nil
		case !identical(&s.CachedInfo().Config, &old.Config):
			return nil, errChanged
		}
		return p.client.JS.UpdateStream(ctx, c)
	})
}

// update changes the configuration of a stream if it differs.
func (p *Provisioner) update(ctx context.Context, old *jetstream.StreamInfo, want jetstream.StreamConfig) (*jetstream.StreamInfo, error) {
	want = continuing(old, want)
	if sameConfig(&old.Config, &want) {
		return old, nil
	}
	return p.replace(ctx, old, want)
}

// continuing adds to a configuration what an existing stream must keep. It never removes replicas.
func continuing(old *jetstream.StreamInfo, want jetstream.StreamConfig) jetstream.StreamConfig {
	want.FirstSeq = old.Config.FirstSeq
	want.Metadata = maps.Clone(old.Config.Metadata)
	want.Replicas = max(want.Replicas, old.Config.Replicas)
	return want
}

func sameConfig(a, b *jetstream.StreamConfig) bool {
	return a.MaxMsgsPerSubject == b.MaxMsgsPerSubject && a.MaxAge == b.MaxAge && a.MaxBytes == b.MaxBytes && a.Replicas == b.Replicas &&
		a.AllowDirect == b.AllowDirect && a.Duplicates == b.Duplicates && slices.Equal(a.Subjects, b.Subjects)
}

func identical(a, b *jetstream.StreamConfig) bool {
	return sameConfig(a, b) && maps.Equal(a.Metadata, b.Metadata)
}

// repeat repeats a request with a growing timeout: a cluster may never answer a request that
// arrives before it has a leader, or together with the same request of another node.
func (p *Provisioner) repeat(ctx context.Context, request func(context.Context) (jetstream.Stream, error)) (*jetstream.StreamInfo, error) {
	for wait := streams.RetryDelay / 4; ; wait += streams.RetryDelay / 4 {
		soon, cancel := context.WithTimeout(ctx, wait)
		s, err := request(soon)
		cancel()
		switch {
		case p.config.Outgrown():
			return nil, errOutgrown
		case err == nil:
			return s.CachedInfo(), nil
		case ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded):
			return nil, err
		}
	}
}

// SideBytes is the sum of the size limits that sideConfigs gives a store of the given size.
func SideBytes(bytes int64) int64 { return bytes/4 + bytes/8 }

// fitToReplicas halves the size of the store until every replica can hold it, but not below least.
// An existing store does not grow while the capacity of a replica is unknown.
func (p *Provisioner) fitToReplicas(ctx context.Context, exists bool, bytes, least int64) (int64, error) {
	if p.client.Replicas == 1 || p.client.External || bytes <= least {
		return bytes, nil
	}
	if !exists { // a stream can only be created when all replicas run, so all of them can answer afterwards
		first := p.sideConfigs(Retention{age: p.client.Knobs.Age.Get(), bytes: least})[0]
		if _, err := p.create(ctx, first); err != nil && !errors.Is(err, jetstream.ErrStreamNameAlreadyInUse) {
			return 0, err
		}
	}
	smallest, all := p.client.Capacity(ctx)
	if exists && !all {
		p.client.Log.Warn("inbox: the store keeps its size limit until all replicas run and have been upgraded", "bytes", least, "bytes_max", bytes)
		return least, nil
	}
	for smallest > 0 && bytes > least && bytes+SideBytes(bytes) > smallest {
		bytes = max(bytes/2, least)
	}
	return bytes, nil
}
