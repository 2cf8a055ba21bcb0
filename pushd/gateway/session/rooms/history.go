package rooms

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Limits of the reads that are under way, so that history leaves the store time for deliveries.
const (
	readsPerConn = 8
	readsPerLoop = 64
	readTimeout  = 10 * time.Second
)

// readsPerNode is the number of reads that the store works on at once. It has eight readers.
const readsPerNode = 2

// Look reads stored messages without delivering them.
type Look func(context.Context, store.Ask) (*store.Batch, error)

// Limited returns a Look for all loops of a node, whose calls wait for their turn.
func Limited(look Look) Look {
	turns := make(chan struct{}, readsPerNode)
	return func(ctx context.Context, a store.Ask) (*store.Batch, error) {
		select {
		case turns <- struct{}{}:
			defer func() { <-turns }()
			return look(ctx, a)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// read is a history command that waits for the store.
type read struct {
	to     push.Handle
	ref    json.RawMessage
	group  string
	newest bool // see store.Ask
}

// History starts to read a page of a group's stored messages. The caller has checked that the client is a member.
// Unless liveAfter is 0, the connection gets the messages after that position anyway, so the page need not have them.
func (s *Set) History(slot uint32, cmd *protocol.Command, liveAfter uint64) (code string, err error) {
	ask := cmd.Page.Ask(true, cmd.Group)
	if liveAfter != 0 {
		ask.Including = max(liveAfter, cmd.Page.After, cmd.Page.Before)
	}
	ask.First = ask.After == 0
	r, own := &read{s.conns.Handle(slot), bytes.Clone(cmd.Ref), cmd.Group, ask.Newest}, 0
	for _, other := range s.reads {
		if other.to == r.to {
			own++
		}
	}
	allowed := s.node.HasHistory(r.group)
	resume := cmd.Resume
	switch {
	case !allowed && !resume:
		return "forbidden", fmt.Errorf("clients may not fetch the history of group %q: give it history = true in the configuration item groups, or add it to the knob groups.history", r.group)
	case s.backend.Look == nil || !s.inbox.Keeps():
		return "no_inbox", errors.New("the fleet has no message store; start a node with --inbox 1")
	case own >= readsPerConn || len(s.reads) >= readsPerLoop:
		return "busy", errors.New("too many history requests are in progress: try again")
	}
	s.reads = append(s.reads, r)
	go func() { // ended by readTimeout
		ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
		defer cancel()
		got, err := s.backend.Look(ctx, ask)
		if err != nil || got.More && len(got.Messages) == 0 { // the client could not continue from an empty page
			got = nil
		}
		if got != nil && resume {
			got = forResume(got, ask.After, allowed)
		}
		s.loop.Call(func() { s.answer(r, got) })
	}()
	return "", nil
}

// forResume reduces a batch to the messages that a returning member may get, and reports the others as missed.
func forResume(got *store.Batch, after uint64, allowed bool) *store.Batch {
	page := *got
	page.Messages = slices.DeleteFunc(slices.Clone(got.Messages), func(m store.Message) bool {
		return !allowed || store.ShardOf(m.Seq) != store.ShardOf(after)
	})
	page.Missed = got.Missed || got.Expired > 0 || len(page.Messages) < len(got.Messages)
	page.More = got.More && len(page.Messages) > 0
	return &page
}

// StopHistory refuses the requests that are under way, because the successor of an upgrade would not answer them.
func (s *Set) StopHistory() {
	for len(s.reads) > 0 {
		s.answer(s.reads[0], nil)
	}
}

// answer queues a page like a message, because it can be larger than the limit of control frames.
func (s *Set) answer(r *read, got *store.Batch) {
	at := slices.Index(s.reads, r)
	if at < 0 {
		return
	}
	s.reads = slices.Delete(s.reads, at, at+1)
	s.conns.UpdateClock()
	c := s.conns.At(r.to)
	if c == nil || c.State() != conn.StateOpen {
		return
	}
	if !c.Protocol().Duplex { // the request was only for this page
		defer s.out.End(r.to.Slot(), output.Graceful, push.ClosePollDone, "")
	}
	if got != nil {
		tail := HistoryTail(r.ref, r.group, got, int(min(pageBytes, s.node.QueueKnobs.Bytes(c.Queue.App)/4)), r.newest)
		if s.queues.Room(&c.Queue, len(tail)) && s.offer(r.to.Slot(), tail) {
			return
		}
	}
	s.out.Event(r.to.Slot(), c, protocol.Refused{Ref: r.ref, Code: "busy", Message: "the store did not respond, or the connection's queue is full: try again"})
}

// HistoryTail returns the tail of a history frame with as many messages as fit into a size, but at least one. It leaves
// out the last messages, or with newest the first ones.
func HistoryTail(ref json.RawMessage, group string, got *store.Batch, size int, newest bool) []byte {
	tail := []byte(`"type":"history",`)
	if len(ref) > 0 {
		tail = fmt.Appendf(tail, `"ref":%s,`, ref)
	}
	tail = append(wire.AppendString(append(tail, `"group":`...), group), `,"messages":[`...)
	entries := make([][]byte, len(got.Messages))
	length := len(tail)
	for i := range entries {
		entries[i] = got.Messages[i].AppendEntry(nil)
		length += len(entries[i]) + len(",")
	}
	for length > size && len(entries) > 1 {
		if last := len(entries) - 1; newest {
			length, entries = length-len(entries[0])-len(","), entries[1:]
		} else {
			length, entries = length-len(entries[last])-len(","), entries[:last]
		}
	}
	tail = append(tail, bytes.Join(entries, []byte(","))...)
	return fmt.Appendf(tail, `],"more":%t,"missed":%t}`, got.More || len(entries) < len(got.Messages), got.Missed || got.Rewound)
}
