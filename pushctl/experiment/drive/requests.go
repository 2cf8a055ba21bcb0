package drive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"math"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
)

const (
	senders       = 256 // requests that are under way at a time
	batchesMax    = 32  // of them; below the default of publish.streams_max
	batchBytesMax = 512 << 10
	gatherMax     = time.Second // for a batch to reach its size in production
)

// posted is a message that is replayed in requests.
type posted struct {
	message *teewire.Publish
	left    int // copies without a response
	failure why
}

// line is one copy of a message.
type line struct {
	*posted
	number int
	stamp  int64 // of a measured message
}

// request is POST /v1/send with one line, or POST /v1/publish.
type request struct {
	lines []line
	batch bool
	bytes int
}

// requests replays the messages that reached production in requests. Guarded by Driver.mu.
//
// A load test sends them concurrently, like independent back ends. Any other replay keeps their order: it has one
// request under way, and merges the requests that have had to wait for too long.
type requests struct {
	d       *Driver
	ctx     context.Context
	running sync.WaitGroup
	batches chan struct{} // a semaphore

	gathered request
	filled   float64 // share of gathered's size in production
	since    int64   // when gathered got its first line

	waiting []request
	bytes   int // of waiting
	active  int
	idle    []*pushdapi.Poster // the most recently used last
}

// add queues a copy of a message.
func (q *requests) add(p *posted, number int) {
	l := line{posted: p, number: number}
	arrival, size := p.message.Arrival, len(p.message.Data)+recordBytes
	if arrival.Messages == 1 && (q.d.opts.Measure || len(q.gathered.lines) == 0) {
		q.queue(request{lines: []line{l}, batch: arrival.Batch, bytes: size})
		return
	}
	if len(q.gathered.lines) == 0 {
		q.since = q.d.now()
	}
	q.gathered.lines = append(q.gathered.lines, l)
	q.gathered.bytes += size
	q.filled += 1 / float64(arrival.Messages)
	const roundingError = 1e-9
	if q.filled >= 1-roundingError || q.gathered.bytes >= batchBytesMax {
		q.flush()
	}
}

func (q *requests) flush() {
	q.gathered.batch = true
	q.queue(q.gathered)
	q.gathered = request{}
	q.filled = max(q.filled-1, 0)
}

// flushDue sends an incomplete batch, or returns how long it may still grow. Only a load test waits.
func (q *requests) flushDue() time.Duration {
	if len(q.gathered.lines) == 0 {
		return math.MaxInt64
	}
	if left := gatherMax - time.Duration(q.d.now()-q.since); left > 0 && q.d.opts.Measure && !q.d.ended {
		return left
	}
	q.flush()
	return math.MaxInt64
}

func (q *requests) queue(r request) {
	most := 1
	if q.d.opts.Measure {
		most = senders
		now := q.d.spreader.clock.Now()
		for i := range r.lines {
			r.lines[i].stamp = now
		}
	}
	q.waiting = append(q.waiting, r)
	q.bytes += r.bytes
	if q.active < most {
		q.active++
		q.running.Go(q.work) // ends when nothing waits
	}
}

// take removes the next request. With merge, it adds those after it.
func (q *requests) take(merge bool) request {
	r, n := q.waiting[0], 1
	for ; merge && n < len(q.waiting) && r.bytes < batchBytesMax; n++ {
		r.lines = append(r.lines, q.waiting[n].lines...)
		r.bytes += q.waiting[n].bytes
		r.batch = true
	}
	clear(q.waiting[:n])
	q.waiting = q.waiting[n:]
	q.bytes -= r.bytes
	return r
}

func (q *requests) work() {
	const behindMax = 10 * time.Millisecond
	d := q.d
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(q.idle) == 0 {
		q.idle = append(q.idle, d.opts.Shadow.NewPoster(q.ctx))
	}
	poster := q.idle[len(q.idle)-1]
	q.idle = q.idle[:len(q.idle)-1]
	for begun := time.Now(); len(q.waiting) > 0; {
		r := q.take(!d.opts.Measure && time.Since(begun) > behindMax)
		d.mu.Unlock()
		refused, err := q.send(poster, &r)
		d.mu.Lock()
		q.settle(&r, refused, err)
	}
	q.idle = append(q.idle, poster)
	q.active--
}

// send returns the lines of a batch that the shadow has refused, counted from 1.
func (q *requests) send(poster *pushdapi.Poster, r *request) (refused map[uint64]bool, err error) {
	body := make([]byte, 0, r.bytes)
	for _, l := range r.lines {
		m := *l.message
		if l.stamp != 0 {
			m.Data = appendStamped(nil, m.Data, swarmKey, l.stamp)
		}
		body = append(appendMessage(body, &m, l.number), '\n')
	}
	if !r.batch {
		_, err = poster.Post("/v1/send", body)
		return nil, err
	}
	q.batches <- struct{}{}
	response, err := poster.Post("/v1/publish?results=refused", body)
	<-q.batches
	refused = map[uint64]bool{}
	for text := range bytes.Lines(response) {
		var result pushdapi.PublishResult
		if bytes.Contains(text, []byte(`"error"`)) && json.Unmarshal(text, &result) == nil {
			refused[result.Line] = true
		}
	}
	if refused[0] && len(refused) == 1 { // an error of the whole batch
		err = io.ErrUnexpectedEOF
	}
	return refused, err
}

func (q *requests) settle(r *request, refused map[uint64]bool, err error) {
	_, allRefused := errors.AsType[*pushdapi.Error](err)
	if err != nil && !allRefused && !q.d.stopped {
		q.d.messages.exclude(err)
	}
	for i, l := range r.lines {
		switch {
		case allRefused || refused[uint64(i+1)]:
			l.failure = dropRefused
		case err != nil:
			l.failure = q.d.unanswered(dropLost)
		default:
			q.d.books.published++
		}
		l.left--
		if l.left == 0 {
			q.d.books.settle(teewire.KindPublish, l.failure)
		}
	}
}
