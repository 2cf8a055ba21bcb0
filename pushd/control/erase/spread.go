package erase

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
)

const (
	// skewMax limits how far another node's clock can move a deletion, and delay its response.
	skewMax = 2 * time.Second
	// entriesPerRequest keeps a request well below a megabyte.
	entriesPerRequest = 500
)

// record puts all of some deletions into the record of all nodes, or none, and returns the nodes that have not confirmed them.
//
// A deletion covers the messages up to its stamp, but any node's clock may have dated a message. So the stamp is the
// time of the fastest clock, and record returns only when the slowest clock has passed it.
func (e *Eraser) record(ctx context.Context, entries []revocation.Entry) (unanswered []string, err error) {
	peers := e.Peers()
	fastest, lag := e.readClocks(ctx, peers)
	for i := range entries {
		entries[i].Stamp = max(fastest.UnixMicro(), e.Record.Known(entries[i]).Stamp+1)
	}
	if err := e.Record.GiveAll(entries, 0); err != nil {
		return nil, err
	}
	unanswered, err = e.spread(context.WithoutCancel(ctx), peers, entries)
	e.SendOrders(entries, unanswered)
	time.Sleep(time.Until(fastest.Add(lag + time.Millisecond)))
	return unanswered, err
}

// readClocks returns the latest time that any clock has shown, and by how much at most a clock is behind this node's.
func (e *Eraser) readClocks(ctx context.Context, nodes []string) (fastest time.Time, lag time.Duration) {
	type reading struct{ theirs, ours time.Time }
	readings := make(chan *reading, len(nodes))
	for _, node := range nodes {
		go func() { // ends with the request
			if r := e.ask(ctx, node, &request{}); r != nil {
				readings <- &reading{time.UnixMicro(r.Now), time.Now()}
			} else {
				readings <- nil
			}
		}()
	}
	fastest = time.Now()
	for range nodes {
		if r := <-readings; r != nil {
			behind := min(max(r.ours.Sub(r.theirs), -skewMax), skewMax)
			if lag = max(lag, behind); r.ours.Add(-behind).After(fastest) {
				fastest = r.ours.Add(-behind)
			}
		}
	}
	return fastest, lag
}

// spread waits until entries that this node has are on its disk, and on those of other nodes.
func (e *Eraser) spread(ctx context.Context, nodes []string, entries []revocation.Entry) (unanswered []string, err error) {
	saved := make(chan error, 1)
	go func() { saved <- e.Record.Sync() }() // while the other nodes write theirs
	for some := range slices.Chunk(entries, entriesPerRequest) {
		var q request
		for i := range some {
			q.Record = append(q.Record, some[i].AppendLine(nil))
		}
		for node, r := range e.askOnce(ctx, nodes, q) {
			if r == nil || !r.Done {
				unanswered = append(unanswered, node)
			}
		}
	}
	if err := <-saved; err != nil {
		return nil, fmt.Errorf("%w: %w", revocation.ErrDisk, err)
	}
	return slices.Compact(slices.Sorted(slices.Values(unanswered))), nil
}

// note records the notes of a sweep. No quota applies, because a full record must not stop the sweeps. A node that does
// not confirm them copies them before it serves again.
func (e *Eraser) note(ctx context.Context, notes deletion.Notes) error {
	entries := revocation.EntriesOf(notes)
	if len(entries) == 0 {
		return nil
	}
	for i := range entries {
		entries[i].Stamp = time.Now().UnixMicro()
		e.Record.Adopt(entries[i])
	}
	_, err := e.spread(ctx, e.Peers(), entries)
	return err
}
