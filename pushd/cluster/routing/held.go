package routing

import (
	"cmp"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// HoldingHost is what a node needs to be a standby; see standby.go.
type HoldingHost interface {
	HoldLimits() HoldLimits
	// Identify returns by how much a message advances a position, and the hash of its publisher's ID or 0.
	Identify(body []byte) (step, id uint64)
	// ReadLog fills in a copy of one of this node's logs, and leads to a call of Node.ReplayRead. It is ordered like
	// Host.ReadReplay.
	ReadLog(t Ticket, group bool, text string, copied *LogCopy)
}

// HoldLimits can change at any time.
type HoldLimits struct {
	TTL                         time.Duration // of messages
	UserMessages, GroupMessages int
	Bytes                       int           // of all messages
	PositionTTL                 time.Duration // after the gateway has ended its log
	PositionBytes               int           // of those positions
	CopyBytes                   int           // of the messages in a LogCopy
}

// Held is the log that a standby has for a name.
type Held struct {
	Heads      []uint64      // the position after the last message for each gateway, those of open logs first
	Messages   []HeldMessage // the oldest first
	Broadcasts bool          // there may have been a broadcast
}

// HeldMessage is a message of a standby's log.
type HeldMessage struct {
	Step uint64
	At   time.Duration
	Body []byte // never changes

	id uint64
}

// heldLogs are the logs that this node holds as a standby. The gateways of a name share its messages.
type heldLogs struct {
	host     HoldingHost       // nil if the node is no standby
	copies   table[[]heldCopy] // sorted by name
	messages map[partition.Name][]HeldMessage
	expiring map[time.Duration][]partition.Name // by the second of their oldest message
	bytes    int
	count    int // of copies
	ended    int // of those, the copies whose gateway has no log
	sweepAt  int // index into copies
	missing  map[uint32]map[partition.ID]bool
}

// heldCopy is the position of one gateway's log. It has heldCopyBytes and no pointers.
type heldCopy struct {
	offerKey
	head       uint64 // while copyAsked, the steps since the cut
	endedAt    uint32 // in seconds
	state      copyState
	broadcasts bool
}

const (
	heldCopyBytes   = 32
	heldMessageCost = 64 // is added to the size of a body
	endedCopiesMax  = 8  // of a name
	evictedShare    = 8  // of the limit, so that few messages cause a search
)

type copyState uint8

const (
	copyAsked     copyState = iota // the gateway's position is not known yet
	copyOpen                       // the gateway has the log too
	copyAbandoned                  // the gateway has failed, or has another standby
	copyEnded                      // the gateway has ended its log at this position
)

func seconds(t time.Duration) uint32 { return uint32(t / time.Second) }

func (c *heldCopy) isOver() bool { return c.state >= copyAbandoned }

// at compares positions.
func (c *heldCopy) at(sum uint64) bool {
	return c.head == sum || c.name.IsUser() && uint32(c.head) == uint32(sum)
}

// span returns the copies of a partition, or nil, and the range of those of a name.
func (h *heldLogs) span(name partition.Name) (all *[]heldCopy, from, to int) {
	all = h.copies.find(name.Partition())
	if all == nil {
		return nil, 0, 0
	}
	from, _ = slices.BinarySearchFunc(*all, name, func(c heldCopy, name partition.Name) int { return cmp.Compare(c.name, name) })
	for to = from; to < len(*all) && (*all)[to].name == name; {
		to++
	}
	return all, from, to
}

// of returns the copies of a name. They are valid until a copy is added or dropped.
func (h *heldLogs) of(name partition.Name) []heldCopy {
	if all, from, to := h.span(name); all != nil {
		return (*all)[from:to]
	}
	return nil
}

func (h *heldLogs) find(key offerKey, state copyState) *heldCopy {
	copies := h.of(key.name)
	if i := slices.IndexFunc(copies, func(c heldCopy) bool { return c.offerKey == key && c.state == state }); i >= 0 {
		return &copies[i]
	}
	return nil
}

// names returns the names of a partition.
func (h *heldLogs) names(id partition.ID) (names []partition.Name) {
	if all := h.copies.find(id); all != nil {
		for _, c := range *all {
			names = append(names, c.name)
		}
	}
	return slices.Compact(names)
}

func (h *heldLogs) cut(key offerKey) {
	if c := h.find(key, copyAsked); c != nil {
		c.head = 0
	}
}

func (h *heldLogs) abandon(id partition.ID, gateway uint32, now time.Duration) {
	if all := h.copies.find(id); all != nil {
		for i := range *all {
			if c := &(*all)[i]; c.gateway == gateway && c.state == copyOpen {
				c.state, c.endedAt = copyAbandoned, seconds(now)
				h.ended++
			}
		}
	}
}

// noteMissing has a gateway offer the names of a partition again.
func (h *heldLogs) noteMissing(key offerKey) {
	if h.missing == nil {
		h.missing = map[uint32]map[partition.ID]bool{}
	}
	if h.missing[key.gateway] == nil {
		h.missing[key.gateway] = map[partition.ID]bool{}
	}
	h.missing[key.gateway][key.name.Partition()] = true
}

func (h *heldLogs) takeMissing() map[uint32]map[partition.ID]bool {
	missing := h.missing
	h.missing = nil
	return missing
}

func (h *heldLogs) read(name partition.Name, epoch string) (held Held) {
	copies := slices.Clone(h.of(name))
	slices.SortStableFunc(copies, func(a, b heldCopy) int { return cmp.Compare(a.endedAt-1, b.endedAt-1) })
	for _, c := range slices.Backward(copies) {
		if c.state != copyAsked && (epoch == "" || c.gateway == hashEpoch(epoch)) && !slices.Contains(held.Heads, c.head) {
			held.Heads = append(held.Heads, c.head)
			held.Broadcasts = held.Broadcasts || c.broadcasts
		}
	}
	if held.Heads != nil {
		held.Messages = slices.Clone(h.messages[name])
	}
	return held
}

func (gw *gateway) beginCopy(key offerKey) {
	h := &gw.held
	h.copies.add(key.name.Partition())
	all, from, to := h.span(key.name)
	*all = slices.Insert(*all, to, heldCopy{offerKey: key})
	h.count++
	if from == to {
		gw.subscribeAsStandby(key.name)
	}
}

// openCopy completes beginCopy with a gateway's own log.
func (gw *gateway) openCopy(key offerKey, p LogPosition) {
	asked := gw.held.find(key, copyAsked)
	asked.head += p.Sum
	asked.broadcasts = p.Broadcasts
	head := asked.head
	// The gateway may have numbered its log anew because a client needs a gap, so its earlier position must go.
	gw.removeCopies(key.name, func(c *heldCopy) bool {
		replaced := c.gateway == key.gateway && (c.state == copyOpen || c.state == copyAbandoned)
		return replaced || c.isOver() && c.head == head && !key.name.IsUser()
	})
	gw.held.find(key, copyAsked).state = copyOpen
	gw.limitEnded(key.name)
}

// inheritCopies completes beginCopy with the copies of another standby.
func (gw *gateway) inheritCopies(key offerKey, copies []heldCopy) {
	h := &gw.held
	sinceCut := h.find(key, copyAsked).head
	for _, c := range copies {
		c.name, c.head = key.name, c.head+sinceCut
		if !slices.ContainsFunc(h.of(key.name), func(own heldCopy) bool { return own.offerKey == c.offerKey && own.state != copyAsked && own.at(c.head) }) {
			all, from, _ := h.span(key.name)
			*all = slices.Insert(*all, from, c)
			h.count++
			h.ended++
		}
	}
	gw.removeCopies(key.name, func(c *heldCopy) bool { return c.offerKey == key && c.state == copyAsked })
	gw.limitEnded(key.name)
}

// limitEnded drops the positions of a name that have ended first, beyond endedCopiesMax.
func (gw *gateway) limitEnded(name partition.Name) {
	if len(gw.held.of(name)) <= endedCopiesMax {
		return
	}
	over := oldestEnded(gw.held.of(name))
	surplus := over[:max(0, len(over)-endedCopiesMax)]
	gw.removeCopies(name, func(c *heldCopy) bool { return slices.Contains(surplus, *c) })
}

// oldestEnded returns the copies whose gateway has no log, in the order of their end.
func oldestEnded(copies []heldCopy) []heldCopy {
	over := slices.DeleteFunc(slices.Clone(copies), func(c heldCopy) bool { return !c.isOver() })
	slices.SortStableFunc(over, func(a, b heldCopy) int { return cmp.Compare(a.endedAt, b.endedAt) })
	return over
}

// endCopy keeps a position only if it is the one with which the gateway's log has ended.
func (gw *gateway) endCopy(key offerKey, last LogPosition) {
	if c := gw.held.find(key, copyOpen); c != nil && c.at(last.Sum) {
		c.state, c.endedAt, c.broadcasts = copyEnded, seconds(gw.host.Now()), last.Broadcasts
		gw.held.ended++
	}
	gw.removeCopies(key.name, func(c *heldCopy) bool { return c.gateway == key.gateway && c.state != copyEnded })
}

// dropCopies is removeCopies for copies that their gateways still need.
func (gw *gateway) dropCopies(name partition.Name, match func(*heldCopy) bool) {
	gw.removeCopies(name, func(c *heldCopy) bool {
		drops := match(c)
		if drops && !c.isOver() {
			gw.held.noteMissing(c.offerKey)
		}
		return drops
	})
}

func (gw *gateway) dropHeld(name partition.Name) {
	gw.dropCopies(name, func(*heldCopy) bool { return true })
}

func (gw *gateway) removeCopies(name partition.Name, match func(*heldCopy) bool) {
	h := &gw.held
	all, from, to := h.span(name)
	if from == to {
		return
	}
	kept := from
	for _, c := range (*all)[from:to] {
		switch {
		case !match(&c):
			(*all)[kept] = c
			kept++
		case c.isOver():
			h.ended--
		}
	}
	h.count -= to - kept
	*all = slices.Delete(*all, kept, to)
	if len(*all) == 0 {
		h.copies.remove(name.Partition())
	}
	if kept == from {
		h.bytes -= sizeOf(h.messages[name])
		delete(h.messages, name)
		gw.updateOwner(name)
	}
}

// loseHeld drops the logs that may lack a message.
func (gw *gateway) loseHeld(m *markers) {
	if gw.held.count == 0 {
		return
	}
	_, everyone := m.partitions[partition.Everyone]
	ids := m.allPartitions()
	if everyone {
		ids = slices.Clone(gw.held.copies.ids)
	}
	for _, id := range ids {
		_, whole := m.partitions[id]
		for _, name := range gw.held.names(id) {
			if _, named := m.names[name]; named || whole || everyone {
				gw.dropHeld(name)
			}
		}
	}
}

// sweepTicks is how many ticks a visit of all positions takes.
const sweepTicks = 64

// expirePositions visits some partitions. Beyond the limit, each loses its share of the oldest positions.
func (gw *gateway) expirePositions(now time.Duration, limits HoldLimits) {
	h := &gw.held
	ttl := max(limits.PositionTTL, limits.TTL)
	for range 1 + len(h.copies.ids)/sweepTicks {
		if h.ended == 0 {
			return
		}
		h.sweepAt = (h.sweepAt + 1) % len(h.copies.ids)
		over := oldestEnded(h.copies.values[h.sweepAt])
		for i, c := range over {
			age := now - time.Duration(c.endedAt)*time.Second
			crowded := h.ended*heldCopyBytes > limits.PositionBytes && i <= len(over)/4 && age > limits.TTL
			if age > ttl || crowded {
				gw.removeCopies(c.name, func(other *heldCopy) bool { return *other == c })
			}
		}
	}
}
