package streams

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store"
)

var errResponseLost = fmt.Errorf("%w: part of the response was lost", store.ErrUnavailable)

// Limits of the unanswered requests of one call.
const (
	readWindowMax   = 64
	readWindowBytes = 4 << 20 // the server disconnects a client for which too much is queued
	writeWindow     = 512
)

// replies passes the responses of one subscription to the calls that wait for them.
// A reply subject is the prefix, the ID of the call, a dot and the index of the request.
type replies struct {
	prefix  string
	largest atomic.Int64 // bytes of the largest record so far

	mu     sync.Mutex
	lastID uint64
	calls  map[string]chan *nats.Msg // by reply subject without the index
}

func (r *replies) subscribe(conn *nats.Conn) error {
	r.prefix = nats.NewInbox() + "."
	r.calls = map[string]chan *nats.Msg{}
	sub, err := conn.Subscribe(r.prefix+"*.*", r.receive)
	if err != nil {
		return err
	}
	return sub.SetPendingLimits(-1, -1) // the windows limit the responses
}

func (r *replies) receive(m *nats.Msg) {
	r.noteSize(len(m.Data))
	r.mu.Lock()
	call := r.calls[m.Subject[:strings.LastIndexByte(m.Subject, '.')+1]]
	r.mu.Unlock()
	select {
	case call <- m:
	default: // the call has ended
	}
}

func (r *replies) noteSize(size int) {
	if int64(size) > r.largest.Load() {
		r.largest.Store(int64(size))
	}
}

// readWindow returns how many records a call may request at once.
func (r *replies) readWindow() int {
	return min(readWindowMax, 1+readWindowBytes/int(1+r.largest.Load()))
}

func (r *replies) open(capacity int) (prefix string, call chan *nats.Msg) {
	call = make(chan *nats.Msg, capacity)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastID++
	prefix = r.prefix + strconv.FormatUint(r.lastID, 36) + "."
	r.calls[prefix] = call
	return prefix, call
}

func (r *replies) close(prefix string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.calls, prefix)
}

// nextResponse waits for up to RequestTimeout.
func nextResponse(ctx context.Context, call <-chan *nats.Msg) (*nats.Msg, error) {
	if len(call) > 0 {
		return <-call, nil
	}
	timeout := time.NewTimer(RequestTimeout)
	defer timeout.Stop()
	select {
	case m := <-call:
		return m, nil
	case <-timeout.C:
		return nil, store.ErrUnavailable
	case <-ctx.Done():
		return nil, errors.Join(store.ErrUnavailable, ctx.Err())
	}
}

func requestsTo(subject string, bodies [][]byte) []nats.Msg {
	requests := make([]nats.Msg, len(bodies))
	for i, body := range bodies {
		requests[i].Subject = subject
		requests[i].Data = body
	}
	return requests
}

// pipeline sends requests with up to window of them unanswered, and calls each once per request, with its index
// and response. It stops at the first error.
func (c *Client) pipeline(ctx context.Context, window int, requests []nats.Msg, each func(int, *nats.Msg) error) error {
	prefix, call := c.replies.open(2 * min(window, len(requests))) // two servers may respond during an election
	defer c.replies.close(prefix)
	answered := make([]bool, len(requests))
	for sent, done := 0, 0; done < len(requests); {
		if sent-done <= window/2 { // requests that are sent together share their system calls
			for ; sent < min(done+window, len(requests)); sent++ {
				requests[sent].Reply = prefix + strconv.Itoa(sent)
				if err := c.Conn.PublishMsg(&requests[sent]); err != nil {
					return errors.Join(store.ErrUnavailable, err)
				}
			}
		}
		m, err := nextResponse(ctx, call)
		if err != nil {
			return err
		}
		i, err := strconv.Atoi(m.Subject[len(prefix):])
		if err != nil || i < 0 || i >= sent || answered[i] {
			continue
		}
		if statusOf(m) == statusNoResponders {
			return statusError(m)
		}
		answered[i] = true
		done++
		if err := each(i, m); err != nil {
			return err
		}
	}
	return nil
}

// Swap is a write that succeeds only if the newest record of its subject is at Revision, which is 0 for none.
type Swap struct {
	Subject  string
	Data     []byte
	Revision uint64
}

// SwapMany makes the writes, and calls each with the index and result of each one; see IsConflict.
// After an error, the remaining writes may or may not be stored.
func (c *Client) SwapMany(ctx context.Context, swaps []Swap, each func(i int, err error)) error {
	requests := make([]nats.Msg, len(swaps))
	for i, s := range swaps {
		requests[i].Subject = s.Subject
		requests[i].Data = s.Data
		requests[i].Header = nats.Header{nats.ExpectedLastSubjSeqHdr: {strconv.FormatUint(s.Revision, 10)}}
	}
	return c.pipeline(ctx, writeWindow, requests, func(i int, m *nats.Msg) error {
		if ParseWriteResult(m.Data).Err == nil {
			each(i, nil)
		} else {
			each(i, cmp.Or(refusalOf(m), store.ErrUnavailable))
		}
		return nil
	})
}

// refusalOf returns the error in a response of JetStream's API, or nil.
func refusalOf(m *nats.Msg) error {
	var response struct{ Error *jetstream.APIError }
	err := json.Unmarshal(m.Data, &response)
	if response.Error != nil {
		return response.Error
	}
	return err
}

// ParseWriteResult reads a response such as {"stream":"PUSH","seq":12,"duplicate":true}. Any other form is a failure.
func ParseWriteResult(b []byte) (o store.WriteResult) {
	_, rest, ok := bytes.Cut(b, []byte(`"seq":`))
	end := bytes.IndexAny(rest, ",} ")
	if ok && end > 0 && !bytes.Contains(b, []byte(`"error":`)) {
		o.Seq, _ = strconv.ParseUint(string(rest[:end]), 10, 64)
	}
	if o.Seq == 0 {
		return store.WriteResult{Err: store.ErrUnavailable}
	}
	o.Duplicate = bytes.Contains(b, []byte(`"duplicate":`)) // the server omits a false value
	return o
}
