package routing

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// checkRepeat drops a log that has begun after the first copy of a message. Its gateway may only now get the message.
func (gw *gateway) checkRepeat(m *Message) {
	h := &gw.held
	if len(h.of(m.To)) > 0 {
		if step, _ := h.host.Identify(m.Body); !hasStep(h.messages[m.To], step) {
			gw.dropHeld(m.To)
		}
	}
}

// hold adds a message to the log of its name, and reports whether there is one.
func (gw *gateway) hold(m *Message, now time.Duration) bool {
	h := &gw.held
	copies := h.of(m.To)
	if len(copies) == 0 {
		return false
	}
	step, id := h.host.Identify(m.Body)
	messages := h.messages[m.To]
	// A message that its entry node sends again can be in the log already, because it came with a gateway's copy.
	if m.rerouted && hasStep(messages, step) || id != 0 && hasID(messages, id, now-gw.host.Limits().DedupWindow) {
		for _, c := range copies { // a gateway that lacks the first attempt counts this one
			if !c.isOver() {
				h.noteMissing(c.offerKey)
			}
		}
		return true
	}
	for i := range copies {
		copies[i].head += step
	}
	gw.keepMessages(m.To, append(messages, HeldMessage{step, now, bytes.Clone(m.Body), id}), heldMessageCost+len(m.Body))
	return true
}

// prependMessages adds the messages of a LogCopy that are older than this node's.
func (gw *gateway) prependMessages(name partition.Name, older []HeldMessage) {
	own := gw.held.messages[name]
	if len(own) > 0 {
		if i := slices.IndexFunc(older, func(m HeldMessage) bool { return m.Step == own[0].Step }); i >= 0 {
			older = older[:i]
		}
	}
	all := slices.Concat(older, own)
	for i := min(len(older), len(all)-1); i > 0; i-- { // the times are from two clocks, and must stay in order
		all[i-1].At = min(all[i-1].At, all[i].At)
	}
	if len(older) > 0 {
		gw.keepMessages(name, all, sizeOf(older))
	}
}

// keepMessages replaces the messages of a log, which have grown by some bytes, and applies the limits.
func (gw *gateway) keepMessages(name partition.Name, messages []HeldMessage, grown int) {
	h := &gw.held
	if h.messages[name] == nil {
		h.expireFrom(name, messages[0].At)
	}
	h.messages[name] = messages
	h.bytes += grown
	limits := h.host.HoldLimits()
	most := limits.GroupMessages
	if name.IsUser() {
		most = limits.UserMessages
	}
	gw.dropMessages(name, len(messages)-most)
	if h.bytes > limits.Bytes {
		gw.evictHeld(limits.Bytes - limits.Bytes/evictedShare)
	}
}

// heldOutcome is the result of a message that only a held log has taken. It counts as kept while a user whose node has
// ended may come back for it.
func (gw *gateway) heldOutcome(name partition.Name, now time.Duration) message.Outcome {
	awaited := func(c heldCopy) bool {
		return c.state == copyAbandoned && c.endedAt > seconds(now-gw.held.host.HoldLimits().TTL)
	}
	if name.IsUser() && slices.ContainsFunc(gw.held.of(name), awaited) {
		return message.Kept
	}
	return message.Absent
}

func hasStep(messages []HeldMessage, step uint64) bool {
	return slices.ContainsFunc(messages, func(m HeldMessage) bool { return m.Step == step })
}

func hasID(messages []HeldMessage, id uint64, since time.Duration) bool {
	for i := len(messages) - 1; i >= 0 && messages[i].At > since; i-- {
		if messages[i].id == id {
			return true
		}
	}
	return false
}

func sizeOf(messages []HeldMessage) (size int) {
	for i := range messages {
		size += heldMessageCost + len(messages[i].Body)
	}
	return size
}

func (h *heldLogs) expireFrom(name partition.Name, oldest time.Duration) {
	second := oldest.Truncate(time.Second)
	h.expiring[second] = append(h.expiring[second], name)
}

// dropMessages drops the n oldest messages of a log. If one came after a gateway's log had ended, that gateway's
// clients can no longer resume, and their position goes too.
func (gw *gateway) dropMessages(name partition.Name, n int) {
	if n <= 0 {
		return
	}
	h := &gw.held
	messages := h.messages[name]
	last := seconds(messages[n-1].At)
	h.bytes -= sizeOf(messages[:n])
	clear(messages[:n])
	h.messages[name] = messages[n:] // stays in the map, and so in expiring
	gw.removeCopies(name, func(c *heldCopy) bool { return c.isOver() && c.endedAt < last })
}

// evictHeld shortens the largest logs first, so that busy names cannot empty the log of a quiet one.
func (gw *gateway) evictHeld(target int) {
	type sized struct {
		name  partition.Name
		bytes int
	}
	h := &gw.held
	logs := make([]sized, 0, len(h.messages))
	for name, messages := range h.messages {
		logs = append(logs, sized{name, sizeOf(messages)})
	}
	slices.SortFunc(logs, func(a, b sized) int { return cmp.Or(b.bytes-a.bytes, cmp.Compare(a.name, b.name)) })
	for allowed := logs[0].bytes / 2; h.bytes > target; allowed /= 2 {
		for i := 0; i < len(logs) && logs[i].bytes > allowed && h.bytes > target; i++ {
			messages, n := h.messages[logs[i].name], 0
			for size := sizeOf(messages); size > allowed; n++ {
				size -= sizeOf(messages[n : n+1])
			}
			gw.dropMessages(logs[i].name, n)
		}
	}
}

func (gw *gateway) expireHeld(now time.Duration) {
	h := &gw.held
	if h.count == 0 {
		clear(h.expiring)
		return
	}
	limits := h.host.HoldLimits()
	var due []time.Duration
	for second := range h.expiring {
		if second+time.Second <= now-limits.TTL {
			due = append(due, second)
		}
	}
	slices.Sort(due)
	for _, second := range due {
		for _, name := range h.expiring[second] {
			gw.expireMessages(name, now-limits.TTL)
		}
		delete(h.expiring, second)
	}
	gw.expirePositions(now, limits)
}

func (gw *gateway) expireMessages(name partition.Name, before time.Duration) {
	h := &gw.held
	n, _ := slices.BinarySearchFunc(h.messages[name], before, func(m HeldMessage, at time.Duration) int { return cmp.Compare(m.At, at) })
	gw.dropMessages(name, n)
	if rest := h.messages[name]; len(rest) > 0 {
		h.expireFrom(name, rest[0].At)
	} else {
		delete(h.messages, name)
	}
}
