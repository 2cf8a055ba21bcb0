package conn

// fifoKept is the room that an empty fifo keeps, in entries: a broadcast may have
// needed one for each connection.
const fifoKept = 1 << 14

// FIFO is a queue in one slice.
type FIFO[T any] struct {
	List []T
	head int
}

// Len returns the number of entries.
func (f *FIFO[T]) Len() int { return len(f.List) - f.head }

// Push appends an entry.
func (f *FIFO[T]) Push(v T) {
	if f.head > 1024 && f.head > len(f.List)/2 {
		f.List = f.List[:copy(f.List, f.List[f.head:])]
		f.head = 0
	}
	f.List = append(f.List, v)
}

// First returns the oldest entry, which must exist.
func (f *FIFO[T]) First() T { return f.List[f.head] }

// Pop removes and returns the oldest entry, which must exist.
func (f *FIFO[T]) Pop() T {
	v := f.List[f.head]
	if f.head++; f.Len() == 0 {
		f.List, f.head = f.List[:0], 0
		if cap(f.List) > fifoKept {
			f.List = nil
		}
	}
	return v
}
