package backlog

import (
	"context"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/readcopy"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

// copied is what a part has taken from the read copy.
type copied struct {
	first uint64  // see readcopy.Result
	count int64   // of messages, none of which was surplus
	share float64 // of the log, which the part need not read
}

// readCopy advances empty parts to the end of the read copy, if there is one.
func (r *Reader) readCopy(ctx context.Context, parts []*part) {
	queries := make([]readcopy.Query, len(parts))
	for i, p := range parts {
		queries[i] = readcopy.Query{Subject: p.subject, After: p.at, Count: batchMessages, Bytes: p.bytesMax, Rule: p.rule}
	}
	state := &r.log.Info().State
	for i, result := range r.config.Copy.Read(ctx, queries...) {
		if result.Upto == 0 {
			continue
		}
		p := parts[i]
		for _, m := range result.Messages {
			p.add(m)
		}
		p.at, p.waiting, p.more = result.Upto, p.waiting+int64(result.Left), p.more || result.Left > 0
		p.done = result.Complete && p.at >= p.upto && !p.toEnd
		p.copied = copied{result.First, p.waiting, (float64(result.Upto) - float64(state.FirstSeq)) / float64(state.LastSeq+1-state.FirstSeq)}
	}
}

// list calls each with every message of a subject after a position. rule is that of readcopy.Query.
func (r *Reader) list(ctx context.Context, subject string, after uint64, rule surplus.Rule, each func(*store.Message)) error {
	return r.listConfirmed(ctx, subject, after, 0, rule, each)
}

// listConfirmed is list, and includes all messages up to the position confirmed, even if a replica lags.
func (r *Reader) listConfirmed(ctx context.Context, subject string, after, confirmed uint64, rule surplus.Rule, each func(*store.Message)) (err error) {
	for left := 1; left > 0; {
		query := readcopy.Query{Subject: subject, After: after, Count: rangeMessages, Bytes: rangeBytes, Rule: rule}
		result := r.config.Copy.Read(ctx, query)[0]
		for _, m := range result.Messages {
			after = m.Seq
			each(&m)
		}
		if left = result.Left; left == 0 {
			after = max(after, result.Upto)
		}
	}
	for more, began := true, time.Now(); more && err == nil; {
		var left uint64
		left, err = r.client.GetRange(ctx, subject, after, rangeMessages, rangeBytes, func(d streams.Direct) {
			after = d.Seq
			each(new(d.Message()))
		})
		if more = left > 0; !more && err == nil {
			more, err = r.awaitReplica(ctx, subject, after, confirmed, began)
		}
	}
	return err
}
