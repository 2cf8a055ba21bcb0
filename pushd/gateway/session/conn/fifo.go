package conn

// fifoKept is the capacity that an empty fifo keeps, in entries: a broadcast may have
// needed one for each connection.
const fifoKept = 1 << 14

// FIFO is a queue in one slice.
type FIFO[T any] struct {
	list []T
	head int
}

// Len returns the number of entries.
func (f *FIFO[T]) Len() int { return len(f.list) - f.head }

// Push appends an entry.
func (f *FIFO[T]) Push(v T) {
	if f.head > 1024 && f.head > len(f.list)/2 {
		f.list = f.list[:copy(f.list, f.list[f.head:])]
		f.head = 0
	}
	f.list = append(f.list, v)
}

// First returns the oldest entry, which must exist.
func (f *FIFO[T]) First() T { return f.list[f.head] }

// Pop removes and returns the oldest entry, which must exist.
func (f *FIFO[T]) Pop() T {
	v := f.list[f.head]
	if f.head++; f.Len() == 0 {
		f.list, f.head = f.list[:0], 0
		if cap(f.list) > fifoKept {
			f.list = nil
		}
	}
	return v
}
