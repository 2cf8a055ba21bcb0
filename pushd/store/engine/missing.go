package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// addMissingBeforeStart adds the streams that have lost records since the checkpoint, and reserves the lost positions.
func (in *Integrity) addMissingBeforeStart(dir string, saved map[string]checkpoint, found map[string]error) error {
	suspects, err := in.suspectStreams(dir, saved, found)
	if err != nil || len(suspects) == 0 {
		return err
	}
	recounted, err := in.recount(dir, suspects)
	if err != nil {
		return err
	}
	for stream, now := range recounted {
		was := suspects[stream]
		if now.Last < was.Last {
			err = errors.Join(err, in.store.Format.ReservePositions(dir, stream, was.Last))
		} else if exists(in.purgeFile(stream)) || was.retentionExplains(now) {
			continue
		}
		cause := cmp.Or(found[stream], fmt.Errorf("a block of the stream %s was truncated or deleted", stream))
		found[stream] = fmt.Errorf("%w: %d of %d records are left", cause, now.Records, was.Records)
	}
	return err
}

// suspectStreams returns the checkpoints of the streams that are damaged, or whose blocks have become smaller.
// Retention can shrink blocks too.
func (in *Integrity) suspectStreams(dir string, saved map[string]checkpoint, found map[string]error) (map[string]checkpoint, error) {
	suspects := map[string]checkpoint{}
	for _, config := range in.store.Format.StreamConfigs(dir) {
		blocks, err := in.store.Format.BlockSizes(dir, config.Name)
		if err != nil {
			return nil, err
		}
		was := saved[config.Name]
		shrunk := totalSize(blocks) < was.Bytes
		for name, size := range was.Blocks {
			shrunk = shrunk || blocks[name] < size
		}
		if shrunk || found[config.Name] != nil {
			suspects[config.Name] = was
		}
	}
	return suspects, nil
}

func totalSize(blocks map[string]int64) (total uint64) {
	for _, size := range blocks {
		total += uint64(size)
	}
	return total
}

// recount has a private server count the records that are in the blocks of some streams.
func (in *Integrity) recount(dir string, streams map[string]checkpoint) (map[string]streamSummary, error) {
	for stream := range streams {
		if err := in.store.Format.RemoveIndex(dir, stream); err != nil {
			return nil, err
		}
	}
	conn, end, err := in.private(dir)
	if err != nil {
		return nil, err
	}
	defer end()
	ctx, cancel := context.WithTimeout(context.Background(), askMax)
	defer cancel()
	summaries := map[string]streamSummary{}
	for stream := range streams {
		var response server.JSApiStreamInfoResponse
		if err := ask(ctx, conn, fmt.Sprintf(server.JSApiStreamInfoT, stream), struct{}{}, &response); err != nil {
			return nil, err
		}
		if response.StreamInfo != nil {
			summaries[stream] = summarize(&response.Config, &response.State)
		}
	}
	return summaries, nil
}

// retentionExplains reports whether a stream's limits account for its number of records. The limits on age and size
// delete from the front. The limits on counts delete one record for each new one, so they never lower the number.
func (s streamSummary) retentionExplains(now streamSummary) bool {
	if now.Settings != s.Settings {
		return true
	}
	expired := now.maxAge > 0 && time.Since(time.Unix(s.FirstTime, 0)) >= now.maxAge
	full := now.maxBytes > 0 && int64(now.Bytes)+payloadMax >= now.maxBytes
	explained := now.Records
	if (expired || full) && now.First > s.First {
		explained += now.First - s.First
	}
	return explained >= s.Records
}

// addMissingWhileRunning adds the streams whose blocks are too small for the records that the server counts.
func (in *Integrity) addMissingWhileRunning(dir string, found map[string]error) {
	for stream := range in.server.summaries() {
		if found[stream] == nil && in.lacksBytes(dir, stream) {
			found[stream] = fmt.Errorf("a block of the stream %s was truncated or deleted while the server %s was running", stream, in.server.ID())
		}
	}
}

// lacksBytes measures several times, because the server may replace blocks during a measurement.
func (in *Integrity) lacksBytes(dir, stream string) bool {
	for range 3 {
		before := in.server.summaries()[stream].Bytes
		blocks, err := in.store.Format.BlockSizes(dir, stream)
		if err != nil || totalSize(blocks) >= min(before, in.server.summaries()[stream].Bytes) {
			return false
		}
	}
	return true
}

// markDropped leaves a marker for the next verification if the server has lost records. It drops them from its
// counts when a read meets a missing block. The request is expensive, because the response lists all deleted records.
func (in *Integrity) markDropped(stream string, was streamSummary) error {
	conn, err := nats.Connect("", nats.InProcessServer(in.server)) // Local fails during Close
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), askMax)
	defer cancel()
	var info server.JSApiStreamInfoResponse
	err = ask(ctx, conn, fmt.Sprintf(server.JSApiStreamInfoT, stream), server.JSApiStreamInfoRequest{DeletedDetails: true}, &info)
	if err != nil || info.StreamInfo == nil || info.State.Lost == nil {
		return err
	}
	if !slices.ContainsFunc(info.State.Lost.Msgs, func(seq uint64) bool { return seq >= was.First }) {
		return nil
	}
	finding := fmt.Appendf(nil, "a block of the stream %s was found truncated or deleted at %s", stream, time.Now().Format(time.RFC3339Nano))
	return durable.WriteFile(in.marker(stream), finding, 0o600)
}

// recordStop lets the next start of a replica find truncated and deleted blocks.
func (in *Integrity) recordStop() {
	if !in.replicated() {
		return
	}
	if err := in.store.Format.RecordStop(in.streamsRoot()); err != nil {
		in.log.Warn("cannot record the size of the replica, so a truncated file may go unnoticed: check the disk", "err", err)
	}
}
