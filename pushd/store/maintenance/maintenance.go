// Package maintenance has the operator's tasks on a whole shard: backup, restore, shrinking to one replica, erasing
// users, the sweep for deleted messages, and the survey of backlogs. They work on the streams, and do not depend on a node's position.
//
// A restore never reuses positions. It appends the messages on a reserved subject, so that JetStream rejects all
// other writes, and then purges the older messages (restore.go). Each restored message has its old position in a
// header, which lets a node translate a client's position (backlog/start.go).
package maintenance

import (
	"context"
	"sync"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/acks"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
	"github.com/pushfleet/pushfleet/pushd/store/readcopy"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Config is the input of New. A backup needs only Node, and the other tasks need all fields.
type Config struct {
	Node string // this node's name
	// Belongs is false for a user whose records have moved to another shard.
	Belongs func(user string) bool
	// Spread waits until the nodes have applied a user's follows.
	Spread func(ctx context.Context, user string) bool
	// Raising reports whether the node is about to raise a limit of the message stream.
	Raising func(*jetstream.StreamInfo) bool
	// SurplusBefore is backlog.Reader.SurplusBefore.
	SurplusBefore func(ctx context.Context, users []string) (map[string]uint64, error)
	// LastDisplaced is backlog.Reader.LastDisplaced.
	LastDisplaced func(ctx context.Context, subject string) (uint64, error)
	// Hidden is backlog.Reader.Hidden.
	Hidden func(ctx context.Context, group bool, name []byte, each func(*store.Message)) error
	// Write is store.Writer.Write, for deleted frames.
	Write     func(*store.Write) bool
	Deletions deletion.Record // may be nil
	Copy      *readcopy.Copy
}

// Operator runs the tasks. Its methods may be called from any goroutine.
type Operator struct {
	client    *streams.Client
	cursors   *acks.Table
	config    Config
	surveying sync.Mutex
	sweeping  sync.Mutex
}

// New returns an Operator.
func New(client *streams.Client, cursors *acks.Table, config Config) *Operator {
	config.Deletions = deletion.OrNone(config.Deletions)
	return &Operator{client: client, cursors: cursors, config: config}
}

// pauseSpread is how long nodes take to see a pause, after which they write no acknowledgements.
const pauseSpread = streams.PollInterval + acks.WriteInterval

// Paused returns the reason for which the store is paused, or "".
func (op *Operator) Paused(ctx context.Context) (string, error) {
	info, err := op.client.LeaderInfo(ctx, streams.Messages)
	if err != nil {
		return "", err
	}
	return info.Config.Metadata[streams.MetaPaused], nil
}
