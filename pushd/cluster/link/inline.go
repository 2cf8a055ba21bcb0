package link

import "time"

// Waking the link's own goroutines costs more than a small frame. So a caller that can spare some microseconds sends
// the frame itself, and the goroutine that has read a frame handles it. The link's goroutines remain for timers, for
// large frames, and for a link in trouble.

const (
	// flushMax is the size of the unacknowledged frames up to which a socket takes another one without waiting.
	flushMax = 16 << 10
	// takeMax is the size of a frame beyond which it pays to read the next one meanwhile.
	takeMax = 4 << 10
)

// Queue is Send for a caller that calls Flush soon if due is set.
func (l *Link) Queue(record []byte, urgent bool) (due bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.queue(record, urgent)
}

// Flush sends the frames that are due, or has the link's goroutine do so if that could take long.
func (l *Link) Flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sendDue(true)
}

// flushes reports whether Config.Send is certain not to wait.
func (l *Link) flushes() bool {
	return l.state == up && l.detour.via == nil && len(l.detour.envelopes) == 0 && l.out.retries == 0 && l.out.size() <= flushMax &&
		l.live.timer != nil && l.c.Prompt != nil && l.c.Prompt()
}

// ReceiveAndTake is Receive for the goroutine that reads the peer's connection. It may call Config.Take, which can
// wait. The link then runs read on a new goroutine, because it needs the peer's further frames, and relieved is set.
func (l *Link) ReceiveAndTake(b []byte, read func()) (relieved bool) {
	if len(b) == 0 || len(b) > takeMax || b[0] == kindEnvelope {
		_ = l.Receive(b) // a malformed frame is as good as lost
		return false
	}
	if queued, _ := l.receive(b, nil); !queued {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.taking || l.closed || l.detour.via != nil {
		notify(l.arrived)
		return false
	}
	l.running.Add(1)
	defer l.running.Done()
	l.relief = read
	l.takeQueued()
	relieved, l.relief = l.relief == nil, nil
	return relieved
}

// relieve is called by the link's timers. One of them fires after each accepted frame: to acknowledge it, or to check
// for a response to the frame that has carried the acknowledgement.
func (l *Link) relieve() {
	if l.relief != nil {
		go l.relief()
		l.relief = nil
	}
}

// wakeWriterAt has the frames sent that are due at a time.
func (l *Link) wakeWriterAt(at time.Time) {
	if wait := at.Sub(l.now()); wait > 0 && l.timer != nil && l.detour.via == nil {
		l.setTimer(at, wait)
	} else {
		l.wakeWriter()
	}
}
