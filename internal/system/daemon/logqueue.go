package daemon

import (
	"io"
	"slices"
	"sync"
	"time"
)

const (
	logWaitMax  = time.Second // for one line to be written
	logBytesMax = 1 << 20     // in the queue
)

// logQueue keeps a blocked reader of the log from blocking the process. Write normally waits for its line, so that
// an exit loses none. Once a line has taken too long, no line waits until the queue is empty again.
type logQueue struct {
	to            io.Writer
	reportDropped func(lines int)

	mu      sync.Mutex
	lines   [][]byte      // the first one is being written
	bytes   int           // of these lines
	empty   chan struct{} // is closed when they are written
	blocked bool
	dropped int    // since the reader blocked
	lost    uint64 // since the start: dropped, or failed to be written
}

// LogLoss describes the lines that a log has lost.
type LogLoss struct {
	Total   uint64 // since the process started, including lines whose write failed
	Blocked int    // since the reader blocked; 0 once it has caught up
}

func (q *logQueue) loss() LogLoss {
	q.mu.Lock()
	defer q.mu.Unlock()
	return LogLoss{Total: q.lost, Blocked: q.dropped}
}

func (q *logQueue) Write(line []byte) (int, error) {
	empty := q.add(line)
	if empty == nil {
		return len(line), nil
	}
	timer := time.NewTimer(logWaitMax)
	defer timer.Stop()
	select {
	case <-empty:
	case <-timer.C:
		q.mu.Lock()
		defer q.mu.Unlock()
		q.blocked = len(q.lines) > 0
	}
	return len(line), nil
}

// add returns the channel to wait for, or nil if the reader is blocked.
func (q *logQueue) add(line []byte) <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.blocked && q.bytes+len(line) > logBytesMax {
		q.dropped++
		q.lost++
		return nil
	}
	q.lines = append(q.lines, slices.Clone(line))
	q.bytes += len(line)
	if len(q.lines) == 1 {
		q.empty = make(chan struct{})
		go q.drain(q.lines[0])
	}
	if q.blocked {
		return nil
	}
	return q.empty
}

// drain writes lines until the queue is empty.
func (q *logQueue) drain(line []byte) {
	for {
		_, err := q.to.Write(line)
		q.mu.Lock()
		if err != nil {
			q.lost++
		}
		q.lines = q.lines[1:]
		q.bytes -= len(line)
		if len(q.lines) == 0 {
			break
		}
		line = q.lines[0]
		q.mu.Unlock()
	}
	dropped := q.dropped
	q.lines, q.blocked, q.dropped = nil, false, 0
	close(q.empty)
	q.mu.Unlock()
	if dropped > 0 {
		q.reportDropped(dropped)
	}
}
