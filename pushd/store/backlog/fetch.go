package backlog

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/pushd/store"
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
	canceled *atomic.Bool // see store.Ask

	at       uint64 // all messages up to here were read
	messages []store.Message
	bytes    int
	last     uint64 // the position of the newest of messages
	waiting  int64  // includes the messages that did not fit
	more     bool   // some did not fit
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

// fetch reads the messages of all parts: from the read copy, and then from the log what the copy lacks.
func (r *Reader) fetch(ctx context.Context, parts []*part) error {
	r.readCopy(ctx, parts)
	incomplete := slices.DeleteFunc(slices.Clone(parts), func(p *part) bool { return p.done })
	if len(incomplete) == 0 {
		return nil
	}
	return r.readLog(ctx, incomplete)
}
