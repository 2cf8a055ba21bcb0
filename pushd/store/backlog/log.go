package backlog

import (
	"cmp"
	"context"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// An external NATS has no read copy, and nor has a store while its copy is built. Range reads alone would make a
// reconnect storm there over ten times as expensive (BenchmarkScale), so reading the log has three parts:
//
//   - A range read takes one round trip. But the server also counts the remaining messages, for which it scans
//     up to a whole block. It is used when few clients read, and for long backlogs.
//   - A lookup returns only the next message. The server finds the first message of a subject in a block through
//     an index, and scans only between two messages in the same block. Many lookups share one round trip.
//   - The cache has the segments of the log through which many lookups have scanned.
//
// While the heap is full, each garbage collection drops the server's blocks. Parts then advance side by side with
// lookups only, so that they share each block. A range read would load the same blocks again for every part.
const (
	lookupPartsMin = 4  // fewer parts use range reads
	lookupPartsMax = 64 // per round trip, so that the later parts gain from the cache
	lookupsMax     = 8  // per part, after which a range read fetches the rest
)

// readLog reads the remaining messages of parts from the log.
func (r *Reader) readLog(ctx context.Context, parts []*part) error {
	c := r.currentCache()
	if len(parts) >= lookupPartsMin || c.inUse() {
		for rest := parts; len(rest) > 0; {
			n, lookups := c.admit(len(rest)), lookupsMax
			if r.heap.isFull(logBytes(c, rest...)) {
				n, lookups = min(len(rest), lookupPartsMax), batchMessages
			}
			if err := r.lookUp(ctx, c, slices.Clone(rest[:n]), lookups); err != nil {
				return err
			}
			rest = rest[n:]
		}
	}
	for _, p := range parts {
		if p.done || isSet(p.canceled) {
			continue
		}
		if err := r.readRange(ctx, c, p); err != nil {
			return err
		}
	}
	r.checkLag(ctx, parts)
	return nil
}

// lookUp advances parts through the cache and by a number of lookups, until each is done or needs a range read.
func (r *Reader) lookUp(ctx context.Context, c *cache, parts []*part, lookups int) error {
	for {
		if err := c.advance(ctx, parts); err != nil {
			return err
		}
		parts = slices.DeleteFunc(parts, func(p *part) bool { return p.done || p.full() || p.lookups == lookups || isSet(p.canceled) })
		if len(parts) == 0 {
			return nil
		}
		slices.SortFunc(parts, func(a, b *part) int { return cmp.Compare(a.at, b.at) })
		for rest := parts; len(rest) > 0; {
			n := min(len(rest), r.heap.admit(logBytes(c, rest...)))
			err := r.lookUpNext(ctx, c, rest[:n])
			r.heap.done()
			if err != nil {
				return err
			}
			rest = rest[n:]
		}
	}
}

// lookUpNext adds the next message to each part, in one round trip.
func (r *Reader) lookUpNext(ctx context.Context, c *cache, parts []*part) error {
	return r.client.GetMany(ctx, streams.Messages, nextQueries(parts), func(i int, d streams.Direct) {
		p := parts[i]
		p.lookups++
		if d.Seq == 0 {
			c.charge(p.at, p.upto, false)
			p.done = true
			return
		}
		c.charge(p.at, d.Seq, p.waiting > 0)
		p.add(d.Message())
	})
}

func nextQueries(parts []*part) [][]byte {
	queries := make([][]byte, len(parts))
	for i, p := range parts {
		queries[i] = streams.NextOf(p.subject, p.at)
	}
	return queries
}

// readRange fills a part, and counts the messages that do not fit.
func (r *Reader) readRange(ctx context.Context, c *cache, p *part) error {
	for {
		wanted := max(1, batchMessages-len(p.messages))
		if p.exact { // checkLag needs the position of the last message, so a backlog of the usual limit is read to its end
			wanted += batchMessages
		}
		count := min(wanted, r.heap.admit(logBytes(c, p)))
		left, err := r.client.GetRange(ctx, p.subject, p.at, count, max(1, p.bytesMax-p.bytes), func(d streams.Direct) {
			c.charge(p.at, d.Seq, p.waiting > 0)
			p.add(d.Message())
		})
		r.heap.done()
		if left == 0 || count == wanted || p.full() {
			p.waiting += int64(left)
			p.more = p.more || left > 0
			p.beyond = left > 0
			return err
		}
	}
}

// checkLag asks the leader about each part whose end only a replica has reported.
func (r *Reader) checkLag(ctx context.Context, parts []*part) {
	if r.client.Replicas == 1 {
		return
	}
	var unsure []*part
	var upto uint64
	for _, p := range parts {
		p.lags = (!p.more || p.exact && !p.beyond) && p.at < p.upto && !isSet(p.canceled)
		if p.lags {
			unsure = append(unsure, p)
			upto = max(upto, p.upto)
		}
	}
	if len(unsure) == 0 || !r.log.LeaderHas(ctx, upto) {
		return
	}
	// After an error, the remaining parts count as lagging, and their clients read again.
	_ = r.client.GetManyFromLeader(ctx, streams.Messages, nextQueries(unsure), func(i int, _ []byte, next uint64) {
		p := unsure[i]
		p.lags = next != 0 && (!p.exact || next <= p.upto)
		if p.lags {
			p.at = next - 1
		}
	})
}

// logBytes returns the size of the part of the log that parts must read.
func logBytes(c *cache, parts ...*part) uint64 {
	share := 1.0
	for _, p := range parts {
		share = min(share, p.copied.share)
	}
	return uint64(float64(c.storeBytes) * (1 - max(0, share)))
}
