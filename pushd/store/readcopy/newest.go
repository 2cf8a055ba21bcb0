package readcopy

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// newestPrefix begins the subjects of the requests of Newest, in which Query.After is the position before which to read.
const newestPrefix = "push.c2."

func newestSubject(node string) string {
	return string(streams.AppendName([]byte(newestPrefix), []byte(node)))
}

// Newest returns a subject's last records before a position, the newest first, within the limits of a Query. It applies
// no rule. Result.Left counts the records from that position on. The work does not depend on the number of older records.
func (c *Copy) Newest(ctx context.Context, subject string, before uint64, count, size int) (result Result) {
	if c.client.External {
		return result
	}
	r := request{Query: Query{Subject: subject, After: before, Count: count, Bytes: size}, identity: identityOf(c.log.Info())}
	if c.config.Dir != "" {
		return c.answerWith((*contents).readNewest, &r)
	}
	if nodes := c.storeNodes(); len(nodes) > 0 { // after an error, the result stays zero
		_ = c.client.AskMany(ctx, newestSubject(nodes[rand.IntN(len(nodes))]), [][]byte{r.encode()}, func(_ int, response []byte) {
			result = decodeResult(subject, response)
		})
	}
	return result
}

// serveNewest responds to other nodes' calls of Newest until ctx is done.
func (c *Copy) serveNewest(ctx context.Context, node string) error {
	requests, err := c.client.Conn.Subscribe(newestSubject(node), func(m *nats.Msg) { c.respond(m, (*contents).readNewest) })
	if err == nil {
		context.AfterFunc(ctx, func() { _ = requests.Unsubscribe() })
	}
	return err
}

// newestRead is one call of readNewest.
type newestRead struct {
	*request
	result Result
	bytes  int
	full   bool
}

// take adds the next older record.
func (n *newestRead) take(b *block, e entry) error {
	if e.seq >= n.After {
		n.result.Left++
		return nil
	}
	if e.seq < n.result.First {
		n.full = true
		return nil
	}
	m, err := b.message(e)
	n.result.Messages = append(n.result.Messages, m)
	n.bytes += len(m.Data)
	n.full = len(n.result.Messages) >= n.Count || n.bytes >= n.Bytes
	return err
}

func (n *newestRead) takeAll(b *block) (err error) {
	for i := len(b.entries) - 1; i >= 0 && !n.full && err == nil; i-- {
		err = n.take(b, b.entries[i])
	}
	return err
}

func (c *contents) readNewest(r *request, head *batch) (Result, error) {
	n, hash := newestRead{request: r, result: Result{Upto: head.upto, First: c.first}}, hashOf(r.Subject)
	err := n.readBatch(head, hash)
	for i := len(c.segments) - 1; i >= 0 && !n.full && err == nil; i-- {
		if s := c.segments[i]; s.upto <= c.upto {
			err = n.readSegment(s, hash)
		}
	}
	return n.result, err
}

// readBatch searches short runs of tags from the end, because only a forward search is fast.
func (n *newestRead) readBatch(head *batch, hash uint32) (err error) {
	const run = 256
	found := head.block(n.Subject)
	for end := len(head.tags); end > 0 && !n.full && err == nil; end -= run {
		found.entries = found.entries[:0]
		for i := max(0, end-run); ; i++ {
			skipped := bytes.IndexByte(head.tags[i:end], byte(hash))
			if skipped < 0 {
				break
			}
			i += skipped
			if key := head.keys[i]; string(head.subject(key)) == n.Subject {
				found.entries = append(found.entries, head.entry(key))
			}
		}
		err = n.takeAll(found)
	}
	return err
}

func (n *newestRead) readSegment(s *segment, hash uint32) error {
	for i := s.search(hash); i < len(s.index) && uint32(s.index[i]>>32) == hash; i++ {
		o, b, err := s.outlineOf(i)
		switch {
		case err != nil:
			return err
		case b != nil && b.subject == n.Subject:
			return n.takeAll(b)
		case b == nil && o.subject == n.Subject:
			return n.readOutline(s, o)
		}
	}
	return nil
}

func (n *newestRead) readOutline(s *segment, o *outline) error {
	for _, run := range slices.Backward(o.runs) {
		if run.first >= n.After {
			n.result.Left += run.count
			continue
		}
		b, err := s.readRun(o, run)
		if err == nil {
			err = n.takeAll(b)
		}
		if err != nil || n.full {
			return err
		}
	}
	return nil
}
