package inbox

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// bytesMin is the smallest size to which a lack of disk space reduces a new store.
const bytesMin = 16 << 20

// dedupWindow is how long the store remembers a message ID.
const dedupWindow = time.Minute

// openStreams creates the streams that are missing and returns the state of the message stream.
// The limits of an existing stream change only through adjustRetention.
func (b *Inbox) openStreams(ctx context.Context) (*jetstream.StreamInfo, error) {
	info, err := b.find(ctx, streamMessages)
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		info, err = b.configure(ctx, nil, b.Knobs.retention(), bytesMin)
	}
	if errors.Is(err, jetstream.ErrStreamNameAlreadyInUse) { // another node was faster
		info, err = b.find(ctx, streamMessages)
	}
	if err == nil {
		info, err = b.claim(ctx, info)
	}
	if err == nil {
		err = b.checkPause(ctx, info)
	}
	if err != nil {
		return nil, err
	}
	for _, c := range b.sideConfigs(retentionOf(info)) {
		if _, err = b.find(ctx, c.Name); errors.Is(err, jetstream.ErrStreamNotFound) {
			_, err = b.create(ctx, c)
		}
		if err != nil {
			return nil, err
		}
	}
	return b.adjustRetention(ctx, info), nil
}

// configure gives all streams the limits r; old is the message stream, or nil if there is none.
// If the server cannot reserve r.bytes, the size is halved until it fits, but not below least.
func (b *Inbox) configure(ctx context.Context, old *jetstream.StreamInfo, r retention, least int64) (info *jetstream.StreamInfo, err error) {
	wanted := r.bytes
	if r.bytes, err = b.fitToReplicas(ctx, old != nil, r.bytes, least); err != nil {
		return nil, err
	}
	for ; ; r.bytes = max(r.bytes/2, least) {
		if err = b.configureSides(ctx, r); err == nil {
			info, err = b.configureMessages(ctx, old, r)
		}
		switch {
		case !lacksSpace(err):
			if err == nil && r.bytes < wanted && (old == nil || r.bytes != old.Config.MaxBytes) {
				b.Log.Warn("inbox: the disk is too small for inbox.bytes_max; the store uses a lower limit", "bytes", r.bytes)
			}
			return info, err
		case r.bytes <= least:
			return nil, fmt.Errorf("the store cannot reserve %d MiB for messages: free disk space, or raise max_file_store of an external NATS server: %w", r.bytes>>20, err)
		}
	}
}

func lacksSpace(err error) bool {
	return err != nil && strings.Contains(err.Error(), "insufficient storage")
}

func (b *Inbox) configureMessages(ctx context.Context, old *jetstream.StreamInfo, r retention) (*jetstream.StreamInfo, error) {
	want := b.messagesConfig(r)
	if old != nil {
		return b.update(ctx, old, want)
	}
	// A new stream starts above every sequence number of a lost one, so an old position yields a gap.
	want.FirstSeq = b.Shard.FirstPosition(time.Now())
	if b.Fleet != nil {
		want.Metadata = map[string]string{metaFleet: strings.Join(b.Fleet(), " ")}
	}
	return b.create(ctx, want)
}

func (b *Inbox) configureSides(ctx context.Context, r retention) error {
	for _, want := range b.sideConfigs(r) {
		old, err := b.find(ctx, want.Name)
		switch {
		case errors.Is(err, jetstream.ErrStreamNotFound):
			if _, err = b.create(ctx, want); errors.Is(err, jetstream.ErrStreamNameAlreadyInUse) {
				err = nil
			}
		case err == nil:
			// JetStream enforces a lower size at once, which would delete cursors and subscriptions.
			want.MaxBytes = max(want.MaxBytes, min(old.Config.MaxBytes, 2*int64(old.State.Bytes)))
			_, err = b.update(ctx, old, want)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (b *Inbox) messagesConfig(r retention) jetstream.StreamConfig {
	return jetstream.StreamConfig{
		Name: streamMessages, Subjects: []string{subjectUser + "*", subjectGroup + "*"}, Storage: jetstream.FileStorage, Replicas: b.Replicas,
		MaxMsgsPerSubject: r.messages + 1, // the extra message shows that older ones are missing
		MaxAge:            r.age, MaxBytes: r.bytes, AllowDirect: true, Duplicates: dedupWindow, SubjectTransform: pausedTransform()}
}

// sideConfigs describes the streams of ack cursors and durable subscriptions.
func (b *Inbox) sideConfigs(r retention) []jetstream.StreamConfig {
	return []jetstream.StreamConfig{
		{Name: streamFloors, Subjects: []string{subjectFloor + "*"}, Storage: jetstream.FileStorage, Replicas: b.Replicas,
			MaxMsgsPerSubject: 1, MaxAge: 2 * r.age, MaxBytes: r.bytes / 4, AllowDirect: true, Duplicates: time.Second},
		{Name: streamFollows, Subjects: []string{subjectFollows + "*"}, Storage: jetstream.FileStorage, Replicas: b.Replicas,
			MaxMsgsPerSubject: 1, MaxBytes: r.bytes / 8, Discard: jetstream.DiscardNew, Duplicates: time.Second},
	}
}

func (b *Inbox) find(ctx context.Context, name string) (*jetstream.StreamInfo, error) {
	return b.insist(ctx, func(ctx context.Context) (jetstream.Stream, error) { return b.js.Stream(ctx, name) })
}

func (b *Inbox) create(ctx context.Context, c jetstream.StreamConfig) (*jetstream.StreamInfo, error) {
	return b.insist(ctx, func(ctx context.Context) (jetstream.Stream, error) { return b.js.CreateStream(ctx, c) })
}

func (b *Inbox) replace(ctx context.Context, c jetstream.StreamConfig) (*jetstream.StreamInfo, error) {
	return b.insist(ctx, func(ctx context.Context) (jetstream.Stream, error) { return b.js.UpdateStream(ctx, c) })
}

// update changes the configuration of a stream if it differs. It never removes replicas.
func (b *Inbox) update(ctx context.Context, old *jetstream.StreamInfo, want jetstream.StreamConfig) (*jetstream.StreamInfo, error) {
	want.FirstSeq, want.Metadata, want.Replicas = old.Config.FirstSeq, maps.Clone(old.Config.Metadata), max(want.Replicas, old.Config.Replicas)
	switch {
	case sameConfig(&old.Config, &want):
		return old, nil
	case want.MaxMsgsPerSubject > old.Config.MaxMsgsPerSubject:
		return b.raiseBound(ctx, old, want)
	}
	return b.replace(ctx, want)
}

func sameConfig(a, b *jetstream.StreamConfig) bool {
	return a.MaxMsgsPerSubject == b.MaxMsgsPerSubject && a.MaxAge == b.MaxAge && a.MaxBytes == b.MaxBytes && a.Replicas == b.Replicas &&
		a.AllowDirect == b.AllowDirect && a.Duplicates == b.Duplicates && slices.Equal(a.Subjects, b.Subjects)
}

// insist repeats a request with a growing timeout: a cluster may never answer a request that
// arrives before it has a leader, or together with the same request of another node.
func (b *Inbox) insist(ctx context.Context, request func(context.Context) (jetstream.Stream, error)) (*jetstream.StreamInfo, error) {
	for wait := again / 4; ; wait += again / 4 {
		soon, cancel := context.WithTimeout(ctx, wait)
		s, err := request(soon)
		cancel()
		switch {
		case b.Outgrown != nil && b.Outgrown():
			return nil, errOutgrown
		case err == nil:
			return s.CachedInfo(), nil
		case ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded):
			return nil, err
		}
	}
}
