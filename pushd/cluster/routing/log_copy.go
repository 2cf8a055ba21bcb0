package routing

import (
	"bytes"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// copyQuery is the query of a recall with which a standby copies a log.
type copyQuery struct {
	name   partition.Name
	epoch  string // of the node that has offered the log
	before uint64 // the step of the standby's oldest message, or 0
	passed bool   // see offerID
	text   string
}

// isCopyQuery relies on Recall.Query, which never begins with 0.
func isCopyQuery(query []byte) bool { return len(query) > 0 && query[0] == 0 }

func (h *heldLogs) copyQuery(o *offer) []byte {
	var before uint64
	if messages := h.messages[o.name]; len(messages) > 0 {
		before = messages[0].Step
	}
	w := writer{0}
	w.hash(uint64(o.name))
	w.text(o.epoch)
	w.hash(before)
	w.bool(o.passed)
	w.text(o.text)
	return w
}

func readCopyQuery(query []byte) copyQuery {
	r := newReader(query[1:])
	return copyQuery{r.name(), r.Text(), r.Fixed64(), r.Bool(), r.Text()}
}

// LogCopy is the response to a copyQuery while it is being written. It has the messages that the standby lacks,
// followed by the positions that the whole log leads to.
type LogCopy struct {
	limits HoldLimits
	before uint64 // see copyQuery; 0 once that message has been passed
	w      writer
}

// Add takes the messages of a log, the newest first, and reports whether it wants more. It calls describe only for a
// message that the standby lacks.
func (c *LogCopy) Add(step uint64, describe func() (body []byte, age time.Duration)) (more bool) {
	if c.before != 0 {
		if step == c.before {
			c.before = 0
		}
		return true
	}
	body, age := describe()
	if age >= c.limits.TTL || len(c.w)+len(body) > c.limits.CopyBytes {
		return false
	}
	c.w.bool(true)
	c.w.hash(step)
	c.w.age(age)
	c.w.bytes(body)
	return true
}

// EndAt returns the argument for Node.ReplayRead.
func (c *LogCopy) EndAt(p LogPosition) []byte {
	c.w.bool(false)
	p.write(&c.w)
	return c.w
}

// copyEnded responds with the copies whose gateway has no log, or returns nil if there is none.
func (h *heldLogs) copyEnded(name partition.Name, c *LogCopy, now time.Duration) []byte {
	copies := oldestEnded(h.of(name))
	if len(copies) == 0 {
		return nil
	}
	for _, m := range slices.Backward(h.messages[name]) {
		if !c.Add(m.Step, func() ([]byte, time.Duration) { return m.Body, now - m.At }) {
			break
		}
	}
	c.w.bool(false)
	for _, one := range slices.Backward(copies) {
		LogPosition{one.head, one.broadcasts}.write(&c.w)
		c.w.uint(uint64(one.gateway))
		c.w.uint(uint64(seconds(now) - one.endedAt))
		c.w.bool(one.state == copyEnded)
	}
	return c.w
}

// applyCopy returns false if the response is invalid, or if a marker has dropped the log since beginCopy.
func (gw *gateway) applyCopy(id offerID, response []byte) bool {
	r, now := newReader(response), gw.host.Now()
	var messages []HeldMessage
	for r.Bool() {
		m := HeldMessage{Step: r.Fixed64(), At: now - r.age(), Body: bytes.Clone(r.Bytes())}
		_, m.id = gw.held.host.Identify(m.Body)
		messages = append(messages, m)
	}
	slices.Reverse(messages)
	var own LogPosition
	if !id.passed {
		own = readLogPosition(r)
	}
	var passed []heldCopy
	for id.passed && r.More() {
		p := readLogPosition(r)
		c := heldCopy{offerKey: offerKey{gateway: uint32(r.Uint())}, head: p.Sum, broadcasts: p.Broadcasts, state: copyAbandoned}
		c.endedAt = seconds(now) - uint32(min(r.Uint(), uint64(seconds(now))))
		if r.Bool() {
			c.state = copyEnded
		}
		passed = append(passed, c)
	}
	if r.Failed() || gw.held.find(id.offerKey, copyAsked) == nil {
		return false
	}
	gw.prependMessages(id.name, messages)
	if id.passed {
		gw.inheritCopies(id.offerKey, passed)
	} else {
		gw.openCopy(id.offerKey, own)
	}
	return true
}
