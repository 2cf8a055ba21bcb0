// Package readcopy keeps a copy of the message log that is keyed by user and group. JetStream loads a block of 8 MiB to
// read one message, so a large log cannot serve returning users.
//
// The copy is a series of immutable segment files. Each has the messages of one range of positions, grouped by subject.
// The newest messages wait in the tail until they fill a segment.
// The log stays the only source of truth: messages are read from there while the copy
// lacks them. After any doubt, the copy is deleted and built again.
//
// A segment has 16 MiB. Gateways have no copy, and ask a store node. A general key-value store would cost about a
// fifth more CPU time for each write, and erasing would need its compactions.
package readcopy

import (
	"cmp"
	"hash/fnv"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
	"github.com/pushfleet/pushfleet/pushd/store/msglog"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

// segmentBytes is the usual size of a segment.
const segmentBytes = 16 << 20

// Config is the input of New.
type Config struct {
	// Dir is inside the replica's directory, so that the copy goes wherever the replica goes. It is empty on a node
	// without a replica, which asks the store nodes.
	Dir string
	// Erased is the last entry of the log of erasures that the replica has applied.
	Erased uint64
	// Deletions keeps deleted messages from making others surplus. It may be nil.
	Deletions deletion.Record

	// For tests. Zero values stand for the usual ones.
	SegmentBytes int
	Disk         func(dir string) (free, total int64)
}

// Copy reads from the copy of this node or of a store node. Its methods may be called from any goroutine.
type Copy struct {
	client     *streams.Client
	log        *msglog.Log
	config     Config
	storeNodes func() []string

	tail    tail
	wake    chan struct{}
	stale   atomic.Bool             // the files must be deleted
	status  atomic.Pointer[string]  // see Problem
	failing atomic.Bool             // the files cannot be written
	cleaned atomic.Pointer[Cleaned] // may be nil

	writing  sync.Mutex // held while files change; guards the next two fields
	closed   bool       // the files may belong to another Copy now
	erasures []erasure  // the recent ones

	mu       sync.RWMutex // for changing the following fields, which also needs writing
	contents contents
}

// contents is what the files hold. The zero value is a copy that cannot answer.
type contents struct {
	identity uint64
	first    uint64     // the log has no older message
	upto     uint64     // the segments have all messages from first up to here
	segments []*segment // the oldest first; those after upto wait until the range before them has been copied
}

// advance moves upto to the end of the segments that continue each other.
func (c *contents) advance() {
	for _, s := range c.segments {
		if s.after <= c.upto {
			c.upto = max(c.upto, s.upto)
		}
	}
}

// end returns the position after which no segment has a message.
func (c *contents) end() uint64 {
	if len(c.segments) == 0 {
		return c.upto
	}
	return max(c.upto, c.segments[len(c.segments)-1].upto)
}

func (c *contents) bytes() (sum int64) {
	for _, s := range c.segments {
		sum += s.size
	}
	return sum
}

// New returns a Copy. storeNodes returns the other store nodes that this node reaches.
func New(client *streams.Client, log *msglog.Log, config Config, storeNodes func() []string) *Copy {
	config.SegmentBytes = cmp.Or(config.SegmentBytes, segmentBytes)
	config.Deletions = deletion.OrNone(config.Deletions)
	if config.Disk == nil {
		config.Disk = diskOf
	}
	return &Copy{client: client, log: log, config: config, storeNodes: storeNodes, tail: tail{dir: filepath.Dir(config.Dir)}, wake: make(chan struct{}, 1)}
}

// identityOf changes when a stream may have lost or changed old messages in another way than by its limits, as after
// a restore or damage, and when the server begins to keep more of them. It is never 0.
func identityOf(info *jetstream.StreamInfo) uint64 {
	passing := []string{streams.MetaPaused, streams.MetaCancelling, streams.MetaLimits}
	if provision.CountLimitOf(info).ByNodes {
		passing = append(passing, streams.MetaCount, streams.MetaBefore, streams.MetaGroups)
	}
	h := fnv.New64a()
	for _, key := range slices.Sorted(maps.Keys(info.Config.Metadata)) {
		if strings.HasPrefix(key, "pushfleet.") && !slices.Contains(passing, key) {
			h.Write([]byte(key + "=" + info.Config.Metadata[key] + "\n"))
		}
	}
	return max(1, h.Sum64()^info.Config.FirstSeq)
}

// isLarge reports whether returning users would notice a missing copy.
func (c *Copy) isLarge(info *jetstream.StreamInfo) bool {
	return info.State.Bytes > uint64(c.config.SegmentBytes)
}

// Query asks for the messages of one subject.
type Query struct {
	Subject string
	After   uint64
	// Count and Bytes limit Result.Messages. The last message may exceed Bytes.
	Count, Bytes int
	Kind         Kind
	Rule         surplus.Rule // nil stands for the rule of the store
}

// Kind says what a Query returns.
type Kind uint8

// The kinds of queries.
const (
	Messages  Kind = iota // those that the store keeps
	Positions             // the same, but only Message.Seq may be set
)

// Result is the response to a Query. It is zero if the copy cannot answer.
type Result struct {
	Upto     uint64 // later messages must be read from the log
	First    uint64 // the log no longer had older messages
	Messages []store.Message
	Left     int  // further messages up to Upto
	Complete bool // a reader that needs no later messages need not look for them
}

// request is a Query with the asking node's view of the log.
type request struct {
	Query
	identity uint64
}

// reader is contents.read or contents.readNewest.
type reader func(*contents, *request, *batch) (Result, error)

// answerWith reads from this node's files.
func (c *Copy) answerWith(read reader, r *request) Result {
	c.mu.RLock()
	defer c.mu.RUnlock()
	have := &c.contents
	head, complete := c.tail.head(have.upto)
	if have.identity != r.identity || c.stale.Load() {
		return Result{}
	}
	result, err := read(have, r, &head)
	result.Complete = complete && result.Upto != 0
	if err != nil {
		c.discardDamaged(err)
		return Result{}
	}
	return result
}

// read takes the messages from the segments, and from the batch that follows them.
func (c *contents) read(r *request, head *batch) (Result, error) {
	if r.After > head.upto {
		return Result{}, nil
	}
	after, hash := max(r.After, c.first-1), hashOf(r.Subject)
	var counter surplus.Counter
	wanted := func(seq uint64) bool { return seq > after && counter.Keeps(r.Rule, seq) }
	blocks := []*block{head.find(hash, r.Subject, wanted)} // the newest first
	found := len(blocks[0].entries)
	for _, s := range slices.Backward(c.segments) {
		if s.upto <= after || counter.Full() {
			break
		}
		if s.upto > c.upto {
			continue
		}
		b, err := s.find(hash, r.Subject)
		if err != nil {
			return Result{}, err
		}
		if b != nil {
			b.trim(wanted)
			blocks, found = append(blocks, b), found+len(b.entries)
		}
	}
	result, bytes := Result{Upto: head.upto, First: c.first, Left: found}, 0
	for _, b := range slices.Backward(blocks) {
		for _, e := range b.entries {
			if len(result.Messages) >= r.Count || bytes >= r.Bytes {
				return result, nil
			}
			m := store.Message{Seq: e.seq}
			var err error
			if r.Kind == Messages {
				m, err = b.message(e)
			}
			if err != nil {
				return Result{}, err
			}
			result.Messages, result.Left, bytes = append(result.Messages, m), result.Left-1, bytes+len(m.Data)
		}
	}
	return result, nil
}

// Discard stops the copy from answering until it has been built again. It does not wait.
func (c *Copy) Discard() {
	c.stale.Store(true)
	c.Wake()
}

func (c *Copy) discardDamaged(err error) {
	c.client.Log.Warn("inbox: the read copy of the store is damaged, and is built again", "err", err)
	c.Discard()
}

// Wake must be called after each poll of the log's state. It does not wait.
func (c *Copy) Wake() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// Problem says why returning users must be served from a large log, or returns "".
func (c *Copy) Problem() string { return *cmp.Or(c.status.Load(), new(string)) }
