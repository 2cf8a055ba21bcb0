package api

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/rawsys"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
)

const (
	resultsEvery  = 50 * time.Millisecond
	errorsMax     = 100              // bad lines reported one by one, if not all are asked for
	errorsBytes   = 64 << 10         // of such reports that wait; then reading waits
	resultTimeout = 10 * time.Second // for a publisher that does not read
)

// totals are a stream's outcomes so far.
type totals struct {
	lines uint64
	receipt.Counts
}

// results writes the response of a stream: counts at most every 50 ms, from a timer that runs only while they
// change, and bad lines at once. A publisher that does not read loses its results and is not delayed, except by
// resultTimeout if it has requested all bad lines.
type results struct {
	conn    net.Conn
	out     io.Writer
	receipt *receipt.Receipt
	allBad  bool // static: ?results=refused
	each    bool // static: ?results=each, answered by line and badLine

	writing sync.Mutex // one writer at a time; before mu
	failed  bool       // guarded by writing: no answer gets through any more

	mu     sync.Mutex
	timer  *time.Timer
	armed  bool
	closed bool
	now    totals // of the lines; counts are in the receipt
	sent   totals
	errs   []byte // lines ready to be written
	bad    uint64
}

func newResults(c net.Conn, r *receipt.Receipt) *results {
	w := &results{conn: c, receipt: r}
	_, w.out = rawsys.Sides(c)
	w.timer = time.AfterFunc(time.Hour, w.fire)
	w.timer.Stop()
	return w
}

// add counts a batch's lines and schedules a result.
func (w *results) add(lines uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.now.lines += lines
	w.arm(resultsEvery)
}

// badLine reports a line that is not a valid message.
func (w *results) badLine(line uint64, why error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.now.lines++
	if w.bad++; w.each {
		w.sent = w.read() // what it counted is told at the end
		w.write(appendResult(nil, refused(line, why)))
	} else if w.allBad || w.bad <= errorsMax {
		w.errs = appendResult(w.errs, refused(line, why))
		w.arm(0)
	}
}

// relieve writes the reports of bad lines if many are waiting, before more lines are read.
func (w *results) relieve() {
	w.mu.Lock()
	many := len(w.errs) >= errorsBytes
	w.mu.Unlock()
	if many {
		w.fire()
	}
}

// arm schedules fire after d, unless it is already scheduled earlier.
func (w *results) arm(d time.Duration) {
	if w.closed || w.armed && (d > 0 || !w.timer.Stop()) {
		return
	}
	w.armed = true
	w.timer.Reset(d)
}

// fire writes the new results. It runs on the timer's goroutine or is called by relieve.
func (w *results) fire() {
	w.writing.Lock()
	defer w.writing.Unlock()
	w.mu.Lock()
	if w.closed {
		w.mu.Unlock()
		return
	}
	lines := w.errs
	w.errs = nil
	if now := w.read(); now != w.sent {
		d := now.since(&w.sent)
		w.sent = now
		lines = appendResult(lines, &pushdapi.PublishResult{Lines: d.lines, Result: broker.Result(d.Counts)})
	}
	w.mu.Unlock()
	w.write(lines)
	w.mu.Lock()
	w.armed = false
	if len(w.errs) > 0 {
		w.arm(0)
	} else if w.receipt.Pending() > 0 || w.read() != w.sent {
		w.arm(resultsEvery)
	}
	w.mu.Unlock()
}

// read returns the totals without the pending items.
func (w *results) read() totals {
	t := w.now
	t.Counts = w.receipt.Counts()
	t.Pending = 0
	return t
}

func (t totals) since(old *totals) totals {
	t.lines -= old.lines
	t.Absent -= old.Absent
	t.Kept -= old.Kept
	t.Stored -= old.Stored
	t.Delivered -= old.Delivered
	for i := range t.Dropped {
		t.Dropped[i] -= old.Dropped[i]
	}
	return t
}

// line writes the result of one line: the outcomes since the previous line.
func (w *results) line(line uint64, id string) {
	w.now.lines++
	now := w.read()
	d := now.since(&w.sent)
	w.sent, d.Pending = now, w.receipt.Pending()
	w.write(appendResult(nil, &pushdapi.PublishResult{Line: line, ID: id, Result: broker.Result(d.Counts)}))
}

// finish writes the last line and the end of the response. Nothing is written
// afterwards.
func (w *results) finish(failure string) {
	w.mu.Lock()
	w.closed = true
	w.timer.Stop()
	w.mu.Unlock()
	w.writing.Lock() // waits for a fire under way
	defer w.writing.Unlock()
	t := w.read()
	t.Pending = w.receipt.Pending()
	if failure == "" && w.bad > 0 {
		failure = fmt.Sprintf("%d of %d lines were not accepted", w.bad, t.lines)
		if w.bad > errorsMax && !w.allBad {
			failure += fmt.Sprintf("; the first %d were reported", errorsMax)
		}
	}
	w.write(appendResult(w.errs, &pushdapi.PublishResult{Lines: t.lines, Done: true, Error: failure, Result: broker.Result(t.Counts)}))
	w.raw([]byte("0\r\n\r\n"))
}

// refused returns the result of an invalid line.
func refused(line uint64, why error) *pushdapi.PublishResult {
	return &pushdapi.PublishResult{Line: line, Code: codeOf(why), Error: why.Error()}
}

func appendResult(dst []byte, r *pushdapi.PublishResult) []byte {
	b, err := json.Marshal(r)
	if err != nil { // its fields are plain
		panic(err)
	}
	return append(append(dst, b...), '\n')
}

// write sends lines as one chunk.
func (w *results) write(lines []byte) {
	if len(lines) > 0 {
		b := fmt.Appendf(nil, "%x\r\n", len(lines))
		w.raw(append(append(b, lines...), "\r\n"...))
	}
}

func (w *results) raw(b []byte) {
	if w.failed {
		return
	}
	_ = w.conn.SetWriteDeadline(time.Now().Add(resultTimeout))
	_, err := w.out.Write(b)
	w.failed = err != nil
}

// oversize is the error of a line that is too long to be read.
func oversize(max int) error {
	return &message.Error{Code: push.DropOversize.String(), Message: fmt.Sprintf("line longer than %d bytes; send less or raise the knob message.bytes_max", max)}
}
