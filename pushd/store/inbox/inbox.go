// Package inbox assembles a node's access to one shard of the message store, and implements store.Store with it.
// The work is done by these packages, each of which imports only packages that are listed after it:
//
//	maintenance  backup, restore, shrinking, erasure, sweeps and the survey of backlogs
//	reminder     ack_timeout
//	feed         follows, and forwarding from store nodes to gateways
//	backlog      reading the messages that a client lacks
//	cleaner      deleting the messages beyond inbox.messages_max
//	readcopy     a copy of the messages that is keyed by user and group
//	acks         how far each user has acknowledged
//	admissions   since when a back end has added each user to each group
//	msglog       appending messages, and reading them as they are stored
//	digest       which users and groups the deleted messages were for
//	provision    creating the streams, and their retention limits
//	surplus      which messages are beyond inbox.messages_max
//	deletion     what back ends have deleted
//	streams      names, formats and requests of JetStream
package inbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/acks"
	"github.com/pushfleet/pushfleet/pushd/store/admissions"
	"github.com/pushfleet/pushfleet/pushd/store/backlog"
	"github.com/pushfleet/pushfleet/pushd/store/cleaner"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
	"github.com/pushfleet/pushfleet/pushd/store/feed"
	"github.com/pushfleet/pushfleet/pushd/store/maintenance"
	"github.com/pushfleet/pushfleet/pushd/store/msglog"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/readcopy"
	"github.com/pushfleet/pushfleet/pushd/store/reminder"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Config is the input of NewStoreNode and NewGateway. All functions are required, including those of Events.
type Config struct {
	Streams   streams.Config
	Provision provision.Config
	Copy      readcopy.Config
	Events    store.Events
	Deletions deletion.Record // may be nil
	// Withholds is backlog.Config.Withholds, and also applies to new messages. It may be nil.
	Withholds func(*store.Message) bool

	// See feed.Config.
	Node    string
	Peers   func() (storeNodes, gateways []string)
	Reaches func(node string) bool // see feed.Config
	Joined  func(user string)

	// See msglog.Config and msglog.WriterConfig.
	From    uint64
	Since   time.Time
	Losses  *msglog.Losses
	Rewound func(to uint64)
	Refetch func() // all connections must read from the store again, after a restore or damage
	Wrote   func(data []byte, result store.WriteResult)

	// See acks.Reports and backlog.Config.
	Acked     func(user string, seq uint64)
	WantsAcks func(user string) bool
	Parked    func(user string, m *store.Message)
	Evicted   func(user string)
	Belongs   func(user string) bool
	// CountsExpired reports whether this is the one node that counts the messages which the store deletes.
	CountsExpired func() bool
}

// Feed is a *feed.StoreNode or a *feed.Gateway, which describe the methods.
type Feed interface {
	msglog.Feed
	Start(context.Context, *sync.WaitGroup) error
	Forwarder() string
	WhenSubscribed(a store.Ask, read func(store.Ask) bool) bool

	Follow(ctx context.Context, user string, groups []string, in bool) ([]string, error)
	Follows(user string) []string
	FollowsKnown(user string) bool
	Spread(ctx context.Context, user string) bool
	ForgetFollows(user string)
	ReloadFollows()
}

// Inbox is open from Start to Close. Its methods may be called from any goroutine, and its fields never change.
type Inbox struct {
	Client      *streams.Client
	Provisioner *provision.Provisioner
	Log         *msglog.Log
	Writer      *msglog.Writer
	Acks        *acks.Table
	Admissions  *admissions.Table
	Copy        *readcopy.Copy
	Cleaner     *cleaner.Cleaner
	Backlog     *backlog.Reader
	Feed        Feed
	Reminders   *reminder.Records
	Maintenance *maintenance.Operator

	config Config
	sizes  atomic.Pointer[Sizes]
	life   context.Context // ends with Close
	stop   context.CancelFunc
	tasks  sync.WaitGroup
}

// NewStoreNode returns the Inbox of a node that reads the whole shard.
func NewStoreNode(c Config) (*Inbox, error) {
	b, err := assemble(c, false)
	if err != nil {
		return nil, err
	}
	b.Feed = feed.NewStoreNode(b.Client, b.Log, b.Acks, c.feed())
	return b, nil
}

// NewGateway returns the Inbox of a node that needs only the messages and follows of receivers.
func NewGateway(c Config, receivers *feed.Receivers) (*Inbox, error) {
	b, err := assemble(c, true)
	if err != nil {
		return nil, err
	}
	b.Feed = feed.NewGateway(b.Client, b.Log, b.Acks, c.feed(), receivers)
	return b, nil
}

func (c *Config) feed() feed.Config {
	return feed.Config{Node: c.Node, Peers: c.Peers, Reaches: c.Reaches, Followed: c.Events.Followed, Joined: c.Joined}
}

func (c *Config) otherStoreNodes() (reachable []string) {
	storeNodes, _ := c.Peers()
	for _, node := range storeNodes {
		if node != c.Node && c.Reaches(node) {
			reachable = append(reachable, node)
		}
	}
	return reachable
}

// assemble creates all parts except the feed.
func assemble(c Config, gateway bool) (*Inbox, error) {
	client, err := streams.New(c.Streams)
	if err != nil {
		return nil, fmt.Errorf("inbox: %w", err)
	}
	c.Deletions = deletion.OrNone(c.Deletions)
	c.Copy.Deletions = c.Deletions
	b := &Inbox{Client: client, config: c}
	c.Provision.PauseWrites = func(ctx context.Context, change func(context.Context)) { b.Writer.PauseWrites(ctx, change) }
	c.Provision.Gateway = gateway
	b.Provisioner = provision.New(client, c.Provision)
	b.Log = msglog.New(client, b.Provisioner, msglog.Config{Arrived: b.arrived, From: c.From, Since: c.Since, Losses: c.Losses,
		Rewound: b.rewound, Restored: b.restored, Damaged: c.Refetch, Polled: b.polled, Read: b.read})
	b.Copy = readcopy.New(client, b.Log, c.Copy, c.otherStoreNodes)
	b.Cleaner = cleaner.New(client, b.Log, b.Copy, c.Deletions, c.CountsExpired)
	b.Acks = acks.New(client, b.Log, acks.Reports{Acked: c.Acked, Wanted: c.WantsAcks, Read: func(a store.Ask) bool { return b.Backlog.Read(a) }})
	b.Admissions = admissions.New(client, c.Deletions, b.Log.Paused)
	b.Backlog = backlog.New(client, b.Log, b.Acks, backlog.Config{Parked: c.Parked, Evicted: c.Evicted, Belongs: c.Belongs,
		OtherStoreNodes: c.otherStoreNodes, Copy: b.Copy, Admissions: b.Admissions, Deletions: c.Deletions, Withholds: c.Withholds})
	b.Reminders = reminder.NewRecords(client, b.Acks, c.Belongs)
	b.Writer = msglog.NewWriter(client, msglog.WriterConfig{Ready: b.Log.Ready, Wrote: c.Wrote, Settled: c.Events.Settled,
		Remind: b.Reminders.Add, Peers: c.Peers, Gateway: gateway})
	b.Maintenance = maintenance.New(client, b.Acks, maintenance.Config{Node: c.Node, Belongs: c.Belongs, Raising: b.Provisioner.Raising,
		SurplusBefore: b.Backlog.SurplusBefore, LastDisplaced: b.Backlog.LastDisplaced, Hidden: b.Backlog.Hidden, Deletions: c.Deletions, Copy: b.Copy, Write: b.Writer.Write,
		Spread: func(ctx context.Context, user string) bool { return b.Feed.Spread(ctx, user) }})
	return b, nil
}

// Start starts the goroutines that Close ends. The store need not be available yet.
func (b *Inbox) Start() error {
	ctx, stop := context.WithCancel(context.Background())
	b.life, b.stop = ctx, stop
	err := errors.Join(b.Cleaner.Serve(ctx), b.Writer.Start(ctx, &b.tasks), b.Feed.Start(ctx, &b.tasks),
		b.Backlog.ServeDigest(ctx, b.config.Node), b.Copy.Serve(ctx, b.config.Node))
	if err != nil {
		b.Close()
		return fmt.Errorf("inbox: %w", err)
	}
	b.tasks.Go(func() { b.Backlog.Run(ctx) })
	b.tasks.Go(func() { b.Copy.Run(ctx) })
	if b.config.Copy.Dir != "" || b.Client.External {
		b.tasks.Go(func() { b.Cleaner.Run(ctx) })
	}
	if b.config.Copy.Dir != "" {
		b.tasks.Go(func() { b.watchSizes(ctx) })
	}
	b.tasks.Go(func() { b.Acks.Run(ctx) })
	b.tasks.Go(func() { b.Admissions.Run(ctx) })
	b.tasks.Go(func() { b.Log.Run(ctx, b.Feed) })
	return nil
}

// Close stores the remaining acknowledgements and ends all work. The connection stays open.
func (b *Inbox) Close() {
	b.stop()
	b.tasks.Wait()
}

func (b *Inbox) arrived(m *store.Message) {
	b.Acks.NoteMessage(m)
	for b.config.Withholds != nil && b.config.Withholds(m) {
		if b.life.Err() != nil {
			m.AfterHole = true
			break
		}
		streams.Sleep(b.life, streams.ReadyPoll)
	}
	if m.AfterHole || !b.config.Deletions.Hides(m) { // the node may lag; a hole makes the receivers read from the store
		b.config.Events.Arrived(m)
	}
}

func (b *Inbox) read(after uint64, subject string, m *store.Message, storedAt time.Time) {
	b.Copy.Add(after, subject, m, storedAt)
	b.Cleaner.NoteMessage(len(subject) + len(m.Data))
}

func (b *Inbox) rewound(to uint64) {
	b.Copy.Discard()
	b.Backlog.DropCache()
	b.Acks.ForgetAfter(to)
	b.Feed.ReloadFollows()
	b.config.Rewound(to)
}

func (b *Inbox) restored() {
	b.Backlog.DropCache()
	b.Acks.ForgetAfter(0)
	b.config.Refetch()
}

func (b *Inbox) polled(info *jetstream.StreamInfo) {
	b.Copy.Wake()
	b.Cleaner.Wake()
	if b.config.CountsExpired() {
		b.Backlog.CountExpired(info)
	}
}

// Forget drops this node's unwritten acknowledgements of a user. If the user's records are deleted already, it also
// drops their follows.
func (b *Inbox) Forget(user string, deleted bool) {
	b.Acks.Forget(user)
	b.Admissions.Forget(user)
	if deleted {
		b.Feed.ForgetFollows(user)
	}
}

// IsStoreNode reports whether this node reads the whole shard.
func (b *Inbox) IsStoreNode() bool {
	_, ok := b.Feed.(*feed.StoreNode)
	return ok
}

// IsFirst reports whether this is the one store node that does the work which the shard needs only once.
func (b *Inbox) IsFirst() bool { return b.config.CountsExpired() }

// Node returns the name of this node.
func (b *Inbox) Node() string { return b.config.Node }

// Belongs reports whether a user's records are in this shard.
func (b *Inbox) Belongs(user string) bool { return b.config.Belongs(user) }

// Ready reports whether the streams are open.
func (b *Inbox) Ready() bool { return b.Log.Ready() }

// Fault returns why this node cannot store or read messages at present, or nil.
func (b *Inbox) Fault() error { return cmp.Or(b.Log.Fault(), b.Writer.Fault(), b.Acks.Fault()) }

// Figures returns the metrics since Start.
func (b *Inbox) Figures() pushdapi.Inbox {
	f := pushdapi.Inbox{Ready: b.Fault() == nil, Forwarder: b.Feed.Forwarder(), Retention: b.Log.Retention().Figures()}
	if info := b.Log.Info(); info != nil && f.Retention != nil {
		f.Retention.Raising = b.Provisioner.Raising(info)
	}
	b.Writer.Report(&f)
	b.Backlog.Report(&f)
	return f
}
