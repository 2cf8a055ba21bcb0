package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
)

const (
	resultsEvery = 50 * time.Millisecond
	errorsMax    = 100      // bad lines reported one by one, if not all are asked for
	waitingMax   = 64 << 10 // bytes of results that wait for the timer; then reading waits
)

// totals are a stream's outcomes so far.
type totals struct {
	lines uint64
	receipt.Counts
}

// results writes the response of a stream: counts at most every 50 ms, from a timer that runs only while they
// change, and bad lines at once. A publisher that does not read loses its results and is not delayed, except by
// resultTimeout if it has requested all bad lines or a result for each line.
type results struct {
	// Static after the first line.
	publishOptions
	receipt    *receipt.Receipt
	totalsOnly bool // there are no counts before the last line

	writing sync.Mutex // one writer at a time; before mu
	out     response   // guarded by writing

	mu      sync.Mutex
	timer   *time.Timer // nil until it is needed
	armed   bool
	closed  bool
	now     totals // of the lines; counts are in the receipt, except for those of line
	sent    totals
	waiting []byte // lines ready to be written
	bad     uint64
}

func newResults(out response, r *receipt.Receipt, o publishOptions) *results {
	return &results{publishOptions: o, out: out, receipt: r}
}

// add counts a batch's lines and schedules a result.
func (w *results) add(lines uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.now.lines += lines
	if w.reportsCounts() {
		w.arm(resultsEvery)
	}
}

func (w *results) reportsCounts() bool { return !w.each && !w.totalsOnly && !w.summarizes() }

// badLine reports a line that is not a valid message, without ?results=each.
func (w *results) badLine(line uint64, why error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.now.lines++
	if w.bad++; w.allBad || w.bad <= errorsMax {
		w.waiting = appendResult(w.waiting, refused(line, why))
		w.arm(0)
	}
}

// relieve writes the results if many are waiting, before more lines are read.
func (w *results) relieve() {
	w.mu.Lock()
	many := len(w.waiting) >= waitingMax
	w.mu.Unlock()
	if many && !w.summarizes() { // errorsMax limits the results of a summary
		w.fire()
	}
}

// arm schedules fire after d, unless it is already scheduled earlier.
func (w *results) arm(d time.Duration) {
	if w.closed || w.summarizes() || w.armed && (d > 0 || !w.timer.Stop()) {
		return
	}
	w.armed = true
	if w.timer == nil {
		w.timer = time.AfterFunc(d, w.fire)
	} else {
		w.timer.Reset(d)
	}
}

// fire writes the new results. It runs on the timer's goroutine or is called by relieve or line.
func (w *results) fire() {
	w.writing.Lock()
	defer w.writing.Unlock()
	w.mu.Lock()
	if w.closed {
		w.mu.Unlock()
		return
	}
	lines := w.waiting
	w.waiting = nil
	if now := w.read(); w.reportsCounts() && now != w.sent {
		d := now.since(&w.sent)
		w.sent = now
		lines = appendResult(lines, pushdapi.PublishResult{Lines: d.lines, Result: broker.Result(d.Counts)})
	}
	w.mu.Unlock()
	if len(lines) > 0 {
		w.out.write(lines)
	}
	w.mu.Lock()
	w.armed = false
	if len(w.waiting) > 0 {
		w.arm(0)
	} else if w.reportsCounts() && (w.receipt.Pending() > 0 || w.read() != w.sent) {
		w.arm(resultsEvery)
	}
	w.mu.Unlock()
}

// read returns the totals without the pending items.
func (w *results) read() totals {
	t := w.now
	t.Counts = w.receipt.Counts()
	t.Pending, t.Writing = 0, 0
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

// line reports one line for ?results=each, with the outcomes of its message unless it was refused.
// Only a live stream gets the result at once. Otherwise many results share a write.
func (w *results) line(r pushdapi.PublishResult, d receipt.Counts, fleet broker.Fleet) {
	w.mu.Lock()
	w.now.lines++
	w.now.Add(&d)
	if r.Code == "" {
		if d.NotStored() > 0 { // without a code, which would tell the libraries not to retry
			r.Error = notStoredText(&d)
		}
		r.Result = broker.Result(d)
		r.Isolated = d.Dropped[push.DropUnreachable] > 0 && fleet != nil && fleet.CutOff()
	} else {
		w.bad++
	}
	w.waiting = appendResult(w.waiting, r)
	w.mu.Unlock()
	if w.live {
		w.fire()
	} else {
		w.relieve()
	}
}

// beforeWait schedules the results of the earlier lines, because the next line may take long. A request with a single
// line therefore needs no timer.
func (w *results) beforeWait() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.waiting) > 0 {
		w.arm(resultsEvery)
	}
}

// finish writes the last line and the end of the response. Nothing is written
// afterwards.
func (w *results) finish(failure string) {
	w.mu.Lock()
	w.closed = true
	if w.timer != nil {
		w.timer.Stop()
	}
	w.mu.Unlock()
	w.writing.Lock() // waits for a fire under way
	defer w.writing.Unlock()
	counts := w.receipt.Counts()
	counts.Add(&w.now.Counts)
	last := pushdapi.PublishResult{Lines: w.now.lines, Done: true, Result: broker.Result(counts)}
	var reasons []string
	status := http.StatusOK
	if failure != "" {
		reasons = append(reasons, failure)
	}
	if counts.NotStored() > 0 {
		reasons, last.Code = append(reasons, notStoredText(&counts)), push.DropStore.String()
	}
	if len(reasons) > 0 {
		status = http.StatusServiceUnavailable
	} else if w.bad > 0 {
		status = http.StatusBadRequest
	}
	if w.bad > 0 && failure == "" {
		reasons = append(reasons, fmt.Sprintf("%d of %d lines were not accepted", w.bad, last.Lines))
		if w.bad > errorsMax && !w.allBad {
			reasons = append(reasons, fmt.Sprintf("the first %d were reported", errorsMax))
		}
	}
	if last.Error = strings.Join(reasons, "; "); !w.summarizes() {
		status = http.StatusOK // the publisher reads the result of each line
	}
	w.out.end(status, appendResult(w.waiting, last))
}

// refused returns the result of an invalid line.
func refused(line uint64, why error) pushdapi.PublishResult {
	return pushdapi.PublishResult{Line: line, Code: codeOf(why), Error: why.Error()}
}

// appendResult appends the line of a result. It writes the usual results itself, because encoding/json costs more
// than publishing a message.
func appendResult(dst []byte, r pushdapi.PublishResult) []byte {
	if r.Code != "" || r.Error != "" || r.Dropped != nil || r.Isolated || r.Stored|r.Seq|r.Kept|r.Pending != 0 || strings.ContainsFunc(r.ID, needsEscape) {
		b, err := json.Marshal(r)
		if err != nil { // its fields are plain
			panic(err)
		}
		return append(append(dst, b...), '\n')
	}
	dst = append(dst, '{')
	dst = appendCount(dst, `"lines":`, r.Lines)
	dst = appendCount(dst, `"line":`, r.Line)
	if r.ID != "" {
		dst = append(append(append(dst, `"id":"`...), r.ID...), `",`...)
	}
	dst = append(strconv.AppendUint(append(dst, `"delivered":`...), r.Delivered, 10), ',')
	dst = appendCount(dst, `"absent":`, r.Absent)
	if r.Done {
		dst = append(dst, `"done":true,`...)
	}
	return append(dst[:len(dst)-1], "}\n"...)
}

func needsEscape(c rune) bool { return c < ' ' || c > '~' || strings.ContainsRune(`"\<>&`, c) }

// appendCount appends a field and a comma, unless the count is 0.
func appendCount(dst []byte, key string, n uint64) []byte {
	if n == 0 {
		return dst
	}
	return append(strconv.AppendUint(append(dst, key...), n, 10), ',')
}

// oversize is the error of a line that is too long to be read.
func oversize(max int) error {
	return &message.Error{Code: push.DropOversize.String(), Message: fmt.Sprintf("line longer than %d bytes; send less or raise the knob message.bytes_max", max)}
}
