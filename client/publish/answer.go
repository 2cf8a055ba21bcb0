package publish

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"unicode/utf8"
)

// chunk has the fields that make a message part of an answer.
type chunk struct {
	Chunk      int  `json:"chunk,omitempty"`
	Append     bool `json:"append,omitempty"`
	Done       bool `json:"done,omitempty"`
	Incomplete bool `json:"incomplete,omitempty"`
}

// Answer streams one text to a group. It numbers its chunks, so that a retry appends nothing twice. Only one goroutine
// may call its methods.
type Answer struct {
	publisher *Publisher
	message   Message
	sent      int
	partial   string // the start of a character, which the next chunk completes
	pending   sync.WaitGroup

	mu        sync.Mutex
	confirmed int
	err       error // of the first chunk that has failed
}

// Answer begins a streamed answer with the Group, ID, Class, TTL, Event and From of a message. By default, it has an ID of its own.
func (p *Publisher) Answer(m Message) *Answer {
	if m.ID == "" {
		m.ID = rand.Text()
	}
	return &Answer{publisher: p, message: m}
}

// ID returns the ID of the answer, and of the message that it becomes.
func (a *Answer) ID() string { return a.message.ID }

// Append queues the next chunk, and does not wait for its result. It returns the error of an earlier chunk, after which
// the caller should stop and call Done.
func (a *Answer) Append(ctx context.Context, text string) error {
	if _, err := a.progress(); err != nil {
		return err
	}
	text, a.partial = cutPartial(a.partial + text)
	if text == "" {
		return nil
	}
	m, number := a.message, a.sent+1
	m.Data = text
	a.pending.Add(1)
	err := a.publisher.queue(ctx, m, chunk{Chunk: number, Append: true}, func(_ Result, err error) {
		a.settle(number, err)
		a.pending.Done()
	})
	if err != nil {
		a.settle(number, err)
		a.pending.Done()
		return err
	}
	a.sent = number
	return nil
}

// cutPartial splits a text before an incomplete last character.
func cutPartial(text string) (whole, partial string) {
	for i := len(text) - 1; i >= 0 && i > len(text)-utf8.UTFMax; i-- {
		if utf8.RuneStart(text[i]) && !utf8.FullRuneInString(text[i:]) {
			return text[:i], text[i:]
		}
	}
	return text, ""
}

func (a *Answer) settle(number int, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case err == nil:
		a.confirmed = max(a.confirmed, number)
	case a.err == nil:
		a.err = err
	}
}

func (a *Answer) progress() (confirmed int, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.confirmed, a.err
}

// Done waits for the chunks, and ends the answer, which becomes one message. If a chunk has failed, the answer ends as
// incomplete, and Done returns that chunk's error.
func (a *Answer) Done(ctx context.Context) (Result, error) { return a.end(ctx, false) }

// Cancel is like Done, but marks the answer as incomplete.
func (a *Answer) Cancel(ctx context.Context) (Result, error) { return a.end(ctx, true) }

func (a *Answer) end(ctx context.Context, incomplete bool) (Result, error) {
	settled := make(chan struct{})
	go func() { // ends when the publisher has settled the chunks
		a.pending.Wait()
		close(settled)
	}()
	select {
	case <-settled:
	case <-ctx.Done():
		return Result{}, ctx.Err()
	}
	confirmed, failure := a.progress()
	if failure != nil && confirmed == 0 {
		return Result{}, failure
	}
	m := a.message
	m.Data = a.partial
	result, err := a.publisher.send(ctx, m, chunk{Chunk: confirmed + 1, Done: true, Incomplete: incomplete || failure != nil})
	if failure != nil {
		return result, errors.Join(failure, err)
	}
	return result, err
}

// chunkMayPass reports whether a chunk needs another attempt. It can have been refused because an earlier chunk needs one.
func (p *Publisher) chunkMayPass(a lineResult, m *message) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	isOldest := len(p.waiting) == 0 || p.waiting[0] == m
	return a.Pending > 0 || a.Dropped["link_full"] > 0 || a.Code == "unreachable" || a.Code == "answer_gap" && !isOldest
}
