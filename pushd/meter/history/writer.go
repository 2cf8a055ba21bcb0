package history

import "encoding/binary"

const (
	// bufferBytes is the size from which a Writer moves its entries to the log by itself.
	bufferBytes = 4 << 10
	// namedMax is the number of receivers of one message whose drops a Writer names between two flushes.
	namedMax = 8
	// sharedMax limits the messages whose drops a Writer counts between two flushes.
	sharedMax = 4096
)

// Writer collects the entries of one goroutine without locks. The zero value records nothing.
type Writer struct {
	Log *Log

	buffers [2][]byte // by list
	last    int64
	shared  map[sharedKey]sharedDrops
	sums    []byte // an entry for each message in shared that has unnamed drops
}

// Message identifies a message that has many receivers, in any way that the caller likes.
type Message [2]uint64

type sharedKey struct {
	message Message
	reason  uint8
}

type sharedDrops struct {
	count uint32
	sum   int32 // offset in sums, once count exceeds namedMax
}

// On reports whether entries are recorded.
func (w *Writer) On() bool { return w.Log.On() }

// Add records an entry. It is visible to queries after the next Flush.
func (w *Writer) Add(e *Entry) {
	to := listOf(e.Kind)
	w.buffers[to], w.last = e.appendTo(w.buffers[to]), max(w.last, e.At)
	if len(w.buffers[to]) >= bufferBytes {
		w.move(to)
	}
}

// Sum counts a drop of a message that has many receivers, so that a broadcast does not leave an
// entry for each. It is false for the first few drops, which the caller adds with their receiver.
func (w *Writer) Sum(m Message, e *Entry) bool {
	if w.shared == nil {
		w.shared = map[sharedKey]sharedDrops{}
	}
	key := sharedKey{m, e.Reason}
	s, known := w.shared[key]
	if !known && len(w.shared) >= sharedMax {
		w.Flush()
	}
	if s.count++; s.count == namedMax+1 {
		s.sum, w.last = int32(len(w.sums)), max(w.last, e.At)
		w.sums = e.appendTo(w.sums)
	}
	w.shared[key] = s
	if s.count > namedMax {
		binary.LittleEndian.PutUint32(w.sums[s.sum+countOffset:], s.count-namedMax)
	}
	return s.count > namedMax
}

// Flush moves all entries to the log.
func (w *Writer) Flush() {
	if len(w.shared) > 0 {
		var e Entry
		for rest := w.sums; len(rest) > 0; w.Add(&e) {
			_, rest = e.decode(rest)
		}
		w.sums = w.sums[:0]
		clear(w.shared)
	}
	w.move(successes)
	w.move(failures)
}

func (w *Writer) move(to int) {
	if len(w.buffers[to]) > 0 {
		w.Log.append(to, w.buffers[to], w.last)
		w.buffers[to] = w.buffers[to][:0]
	}
}
