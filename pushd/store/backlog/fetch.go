package backlog

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

// Limits of a range read that is not for one response.
const (
	rangeMessages = 1000
	rangeBytes    = 1 << 20
)

// part is the messages of one user or group in a response.
type part struct {
	subject  string
	upto     uint64 // see request
	since    uint64 // the client may read only later messages
	bytesMax int
	toEnd    bool         // the reader wants the messages after upto too, because it does not get them live
	exact    bool         // upto is store.Ask.Confirmed, so waiting must cover it, and later messages do not matter
	canceled *atomic.Bool // see store.Ask
	rule     surplus.Rule // for the read copy; nil until skipThinned has applied the limit
	hidden   []uint64     // with a rule: the positions of the deleted messages

	at       uint64 // all messages up to here were read
	messages []store.Message
	bytes    int
	last     uint64 // the position of the newest of messages
	waiting  int64  // includes the messages that did not fit
	more     bool   // some did not fit
	beyond   bool   // waiting includes messages after at
	copied   copied
	lookups  int
	done     bool
	lags     bool // the replica may lack messages after at
}

func (p *part) full() bool { return len(p.messages) >= batchMessages || p.bytes >= p.bytesMax }

// add counts the next message, and keeps it if it fits.
func (p *part) add(m store.Message) {
	p.at = m.Seq
	p.waiting++
	if p.full() {
		p.more = true
		return
	}
	p.last = m.Seq
	p.bytes += len(m.Data)
	p.messages = append(p.messages, m)
}

// fetch reads the messages of all parts: from the read copy, and then from the log what the copy lacks. It returns the
// state of the stream whose limits apply to these messages, also with an error.
//
// The server applies a lower limit to the log at once, so the state of the last poll could hide a loss there.
func (r *Reader) fetch(ctx context.Context, parts []*part) (*jetstream.StreamInfo, error) {
	r.readCopy(ctx, parts)
	incomplete := slices.DeleteFunc(slices.Clone(parts), func(p *part) bool { return p.done })
	if len(incomplete) == 0 {
		return r.log.Info(), nil
	}
	if err := r.readLog(ctx, incomplete); err != nil {
		return r.log.Info(), err
	}
	ctx, cancel := context.WithTimeout(ctx, streams.RequestTimeout)
	defer cancel()
	s, err := r.client.JS.Stream(ctx, streams.Messages)
	if err != nil {
		return r.log.Info(), errors.Join(store.ErrUnavailable, err)
	}
	return s.CachedInfo(), nil
}
