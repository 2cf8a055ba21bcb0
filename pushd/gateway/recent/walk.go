package recent

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Publishers can overtake each other, and a full queue refuses messages, but the members of a group must get the log's
// order. So the log notes for each event loop the last message that the loop has begun to give to its members.

// Tag is an Index in the 32 bits that an item for a loop has left. 0 is a message that is in no log.
type Tag uint32

const tagBit = 1 << 31

// Tag returns the tag of a message.
func (a Added) Tag() Tag {
	if a.Index == 0 {
		return 0
	}
	return Tag(a.Index) | tagBit
}

// walked returns the low bits of an index for each loop. A user's log has none.
func (l locked) walked() []uint32 {
	if l.ofUsers || l.gone {
		return nil
	}
	return l.shelf.walked[int(l.row)*l.set.Loops:][:l.set.Loops]
}

func (l locked) walkedAt(loop int) Index {
	if walked := l.walked(); walked != nil {
		return l.head - Index(uint32(l.head)-walked[loop])
	}
	return l.head
}

func (l locked) walkAll() { l.walkWithout(func(int) bool { return false }) }

// walkWithout moves the loops that do not get the last message past it.
func (l locked) walkWithout(receives func(loop int) bool) {
	walked := l.walked()
	for loop := range walked {
		if !receives(loop) {
			walked[loop] = uint32(l.head)
		}
	}
}

// Now returns the place from which a loop gives messages to a receiver that joins now.
func (log Log) Now(loop int) Place {
	l := log.lock()
	defer l.unlock()
	return Place{l.walkedAt(loop), l.version}
}

// Walk is a loop's next step for a message that it has taken from its queue.
type Walk struct {
	Index   Index      // of the message
	Late    bool       // the members have had it from the log
	Gap     bool       // earlier messages are missing, and the log has dropped them
	Earlier []slab.Ref // the messages just before it that the loop has not had; one reference each
}

// Walk notes that a loop begins to give a message to its members.
func (log Log) Walk(loop int, tag Tag) Walk {
	l := log.lock()
	defer l.unlock()
	if l.gone {
		return Walk{}
	}
	w, at := Walk{Index: l.head - Index((Tag(l.head)-tag)&^tagBit)}, l.walkedAt(loop)
	switch cursor.Live(int64(w.Index-at), false) {
	case cursor.None:
		w.Late = true
		return w
	case cursor.Fetch:
		w.Gap = cursor.Replay(int64(at-l.first())) == cursor.Gap
		for at = max(at, l.first()) + 1; at < w.Index; at++ {
			msg := l.entryAt(at).msg
			l.set.Messages.Retain(msg, 1)
			w.Earlier = append(w.Earlier, msg)
		}
	}
	l.walked()[loop] = uint32(w.Index)
	return w
}

// Skip is Walk for a loop that has no receivers.
func (log Log) Skip(loop int, tag Tag) {
	for _, msg := range log.Walk(loop, tag).Earlier {
		log.shelf.set.Messages.Release(msg)
	}
}

// Joined notes that a loop has its first member of the group. It must not run together with Append.
func (log Log) Joined(loop int) {
	if log.Exists() {
		l := log.lock()
		defer l.unlock()
		l.walkWithout(func(other int) bool { return other != loop })
	}
}
