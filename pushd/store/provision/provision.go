// Package provision creates the streams of a shard and keeps their configuration right: the retention limits,
// the size that the disks allow, and the fleet that owns the streams on an external NATS.
package provision

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Config has the facts about the fleet that decide a Provisioner's changes.
type Config struct {
	// Outgrown reports that the store now has more replicas than the client assumes. No stream is opened then,
	// because an empty stream would take the place of one that is being migrated.
	Outgrown func() bool
	// Authority reports how far the named retention knob may change the store.
	Authority func(knob string) Authority
	// Fleet returns the identities of the fleet; see Admit. Evicted is called when another fleet has claimed
	// the streams. Both are used only with streams.Config.External.
	Fleet   func() []string
	Evicted func()
	// Generation returns that of the keepers' record. It may be nil.
	Generation func() uint64
	// Gateway is set on a node that does not read the whole shard, and so leaves inbox.messages_max where it is.
	Gateway bool
	// PauseWrites is msglog.Writer.PauseWrites.
	PauseWrites func(ctx context.Context, change func(context.Context))
}

// Provisioner configures the streams of one shard. Only one goroutine may call Open and Reconcile.
type Provisioner struct {
	client   *streams.Client
	config   Config
	adjusted adjustment

	mu      sync.Mutex
	pending error
}

// New returns a Provisioner.
func New(client *streams.Client, config Config) *Provisioner {
	return &Provisioner{client: client, config: config}
}

var errOutgrown = errors.New("the store now has three replicas, but no keeper has notified this node yet")

// Open creates the streams that are missing and returns the state of the message stream.
// The limits of an existing stream change only through adjustRetention.
func (p *Provisioner) Open(ctx context.Context) (*jetstream.StreamInfo, error) {
	info, err := p.find(ctx, streams.Messages)
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		info, err = p.configure(ctx, nil, wantedRetention(p.client.Knobs), bytesMin)
	}
	if errors.Is(err, jetstream.ErrStreamNameAlreadyInUse) { // another node was faster
		info, err = p.find(ctx, streams.Messages)
	}
	if err == nil {
		info, err = p.claim(ctx, info)
	}
	if err == nil {
		info, err = p.enterGeneration(ctx, info)
	}
	if err == nil {
		info, err = p.addTicketKey(ctx, info)
	}
	if err == nil {
		err = p.checkPause(ctx, info)
	}
	if err != nil {
		return nil, err
	}
	for _, c := range p.sideConfigs(RetentionOf(info)) {
		_, err = p.find(ctx, c.Name)
		if errors.Is(err, jetstream.ErrStreamNotFound) {
			_, err = p.create(ctx, c)
		}
		if err != nil {
			return nil, err
		}
	}
	return p.adjustRetention(ctx, info), nil
}

// checkPause keeps a node from opening a paused store. It ends the pause of a finished shrink, and
// the store then opens at the next attempt.
func (p *Provisioner) checkPause(ctx context.Context, info *jetstream.StreamInfo) error {
	if info.Config.Metadata[streams.MetaPaused] == streams.PausedForShrink && info.Config.Replicas == 1 {
		return cmp.Or(p.client.Unpause(ctx, nil), streams.ErrOpening)
	}
	return streams.PauseOf(info)
}

// Reconcile applies changes of the fleet and its knobs to an open message stream, and returns its new state.
// After ErrForeign, the node must stop using the streams.
func (p *Provisioner) Reconcile(ctx context.Context, info *jetstream.StreamInfo) (*jetstream.StreamInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, streams.UpdateTimeout)
	defer cancel()
	info, err := p.claim(ctx, info)
	if err == nil {
		info, err = p.enterGeneration(ctx, info)
	}
	if err == nil {
		info, err = p.addTicketKey(ctx, info)
	}
	if err != nil {
		return nil, err
	}
	return p.adjustRetention(ctx, p.takeOverCount(ctx, info)), nil
}

// PendingRetention returns why the store does not have the limits that this node tries to set, or nil.
func (p *Provisioner) PendingRetention() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.pending
}

func (p *Provisioner) setPending(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pending = err
}
