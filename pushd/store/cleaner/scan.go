package cleaner

import (
	"context"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

// scanPositions is the length of the ranges in which ScanSurplus reads the log, the newest range first.
const scanPositions = 1 << 17

// ScanSurplus is readcopy.Copy.Surplus for a node without a copy. It reads the whole log, or only its headers if
// nothing is deleted. It ignores the messages of an unfinished restore, which must not displace their originals.
func ScanSurplus(ctx context.Context, client *streams.Client, deletions deletion.Record, info *jetstream.StreamInfo, rule surplus.Rule, upto uint64) (surplus.List, error) {
	type header struct {
		subject string
		surplus.Message
		hidden bool
	}
	starts, err := rangeStarts(ctx, client, upto)
	if err != nil {
		return nil, err
	}
	search := surplus.NewSearch(rule, nil, streams.GroupOf)
	restoredUpto := streams.RestoredOf(info).Upto
	noData := deletions.Latest() == 0
	for _, start := range slices.Backward(starts) {
		var headers []header
		err := client.Scan(ctx, streams.Range{Stream: streams.Messages, After: start - 1, Upto: upto, NoData: noData}, func(r *streams.Record) error {
			if !streams.IsChange(r.Subject) && (r.Seq <= restoredUpto || len(r.Header[streams.HeaderRestored]) == 0) {
				m := store.Message{Time: streams.FirstStored(r.Header, r.Time).UnixMilli()}
				hidden := !noData && streams.ReadMessage(&m, r.Subject, r.Header, r.Data) && deletions.Hides(&m)
				headers = append(headers, header{r.Subject, surplus.Message{Seq: r.Seq, Size: r.Size()}, hidden})
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
		for _, h := range slices.Backward(headers) {
			search.Add(h.subject, h.Message, h.hidden)
		}
		upto = start - 1
	}
	return search.Result(), nil
}

// rangeStarts returns the first position of each range. It skips the parts of the log that are empty.
func rangeStarts(ctx context.Context, client *streams.Client, upto uint64) (starts []uint64, err error) {
	for after := uint64(0); after < upto; {
		var next uint64
		err := client.Retry(ctx, func(ctx context.Context) (err error) {
			_, next, err = client.GetFromLeader(ctx, streams.Messages, streams.NextOf(">", after))
			return err
		})
		if err != nil || next == 0 || next > upto {
			return starts, err
		}
		starts = append(starts, next)
		after = next + scanPositions
	}
	return starts, nil
}
