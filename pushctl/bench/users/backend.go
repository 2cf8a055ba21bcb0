package users

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"
)

const (
	batchEvery    = 50 * time.Millisecond
	batchesMax    = 200 // under way at a time; further messages count as unconfirmed
	batchTimeout  = 5 * time.Second
	batchAttempts = 6
	batchPause    = time.Second
)

// backend publishes a batch at fixed times, whether or not the earlier ones have been answered.
type backend struct {
	*Crowd
	owed    [streams]float64 // fractions of messages
	last    time.Duration
	batches chan struct{}
}

func newBackend(c *Crowd) *backend {
	return &backend{Crowd: c, batches: make(chan struct{}, batchesMax)}
}

// publish sends the messages that have become due. There are none until all users have begun to arrive.
func (b *backend) publish(ctx context.Context) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.now()
	elapsed := (now - b.last).Seconds() * b.options.Traffic
	b.last = now
	if b.quiet || b.arrived < b.size() {
		return
	}
	first := len(b.entries)
	var batch []Message
	for stream := range int32(streams) {
		targets, every := b.roomsPerLayer(), roomEvery
		switch stream {
		case directStream:
			targets, every = b.size(), directEvery
		case storedStream:
			targets, every = b.size(), storedEvery
		}
		for b.owed[stream] += elapsed * float64(targets) / every.Seconds(); b.owed[stream] >= 1; b.owed[stream]-- {
			batch = append(batch, b.message(entry{due: now, stream: stream, target: int32(b.rng.IntN(targets))}))
		}
	}
	if len(batch) == 0 {
		return
	}
	select {
	case b.batches <- struct{}{}:
		b.running.Go(func() { // ends with ctx
			b.deliver(ctx, first, batch)
			<-b.batches
		})
	default:
		b.totals.PublishFailures["too many batches are unanswered"]++
	}
}

func (b *backend) message(e entry) Message {
	if e.stream == storedStream && !b.options.Stored {
		e.stream = directStream
	}
	number := b.add(e)
	m := Message{ID: strconv.Itoa(int(number)), Stored: e.stream == storedStream}
	m.Data = fmt.Appendf(nil, `{"n":%d,"text":"%s"}`, number, strings.Repeat("x", messageBytes-len(`{"n":,"text":""}`)-len(m.ID)))
	if e.stream < roomsPerUser {
		m.Group = b.roomName(room{e.stream, e.target})
	} else {
		m.User = b.userName(int(e.target))
	}
	return m
}

// deliver repeats a batch, whose entries begin at first, until a node accepts it.
func (b *backend) deliver(ctx context.Context, first int, batch []Message) {
	for range batchAttempts {
		b.mu.Lock()
		node := b.pickNode()
		b.mu.Unlock()
		attempt, cancel := context.WithTimeout(ctx, batchTimeout)
		err := b.options.Gateway.Publish(attempt, node, batch)
		cancel()
		if ctx.Err() != nil {
			return
		}
		if b.record(first, len(batch), err); err == nil {
			return
		}
		select {
		case <-ctx.Done():
		case <-time.After(batchPause):
		}
	}
}

func (b *backend) record(first, count int, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err != nil {
		text := err.Error()
		b.totals.PublishFailures[strings.TrimSpace(text[strings.LastIndex(text, ":")+1:])]++ // the cause, without addresses
		return
	}
	for i := range count {
		b.entries[first+i].confirmed = b.now()
	}
	b.totals.Published += int64(count)
}
