package client

import (
	"encoding/json"
	"time"
)

const (
	overdueAfter    = 3 * time.Second // for which a message may wait for its handlers
	receiptMessages = 200             // that pay for a receipt in a frame of its own
)

// handling sums up the messages that were handled since the last receipt. Client.mu guards it.
type handling struct {
	messages       int64
	total, longest time.Duration // from the arrival of each
	unpaid         int64         // messages that may be handled before a receipt gets a frame of its own
}

func (h *handling) add(took time.Duration) {
	h.messages++
	h.total += took
	h.longest = max(h.longest, took)
}

// oldestUnfinished returns the arrival of the oldest message that the handlers have not finished, or the zero time. The
// caller holds c.mu.
func (c *Client) oldestUnfinished() time.Time {
	for e := c.open.Front(); e != nil; e = e.Next() {
		if t := e.Value.(*turn); t.pending > 0 && !t.arrived.IsZero() {
			return t.arrived
		}
	}
	for i := range c.inbox {
		if arrived := c.inbox[i].arrived; !arrived.IsZero() {
			return arrived
		}
	}
	return time.Time{}
}

// longestWait includes the oldest unfinished message. The caller holds c.mu.
func (c *Client) longestWait() time.Duration {
	if oldest := c.oldestUnfinished(); !oldest.IsZero() {
		return max(c.handling.longest, time.Since(oldest))
	}
	return c.handling.longest
}

// receipt returns the field handled of a command, and begins the next receipt. The caller holds c.mu.
func (c *Client) receipt() []int64 {
	receipt := []int64{c.handling.messages, c.handling.total.Milliseconds(), c.longestWait().Milliseconds()}
	c.handling = handling{unpaid: receiptMessages}
	return receipt
}

// sendReceiptIf sends a receipt in a frame of its own. It calls due with c.mu held.
func (c *Client) sendReceiptIf(l *line, due func() bool) {
	var receipt []int64
	c.mu.Lock()
	if due() {
		receipt = c.receipt()
	}
	c.mu.Unlock()
	if receipt != nil {
		l.send(command{Type: "ping", Handled: receipt})
	}
}

// watchHandlers tells the node whenever the handlers are behind, until they have finished all messages. The caller
// holds c.mu.
func (c *Client) watchHandlers(l *line) {
	if l.watching {
		return
	}
	l.watching = true
	l.tasks.Go(func() { // ends with the line
		for watching := true; watching && l.wait(overdueAfter+100*time.Millisecond); {
			c.sendReceiptIf(l, func() bool {
				watching = !c.oldestUnfinished().IsZero()
				l.watching = watching
				return c.longestWait() > overdueAfter
			})
		}
	})
}

// confirmLogin ends the reports of the last outage, and reports the login through ReportURL if the node asks for that.
func (c *Client) confirmLogin(l *line, sample string) {
	if c.reported {
		c.reported = false
		l.send(command{Type: "ping"})
	}
	if sample == "" || c.options.ReportURL == "" {
		return
	}
	body, _ := json.Marshal(map[string]string{"stage": "open", "sample": sample}) // strings always encode
	l.tasks.Go(func() { c.postReport(l.ctx, c.options.ReportURL, body) })         // ends with the line
}
