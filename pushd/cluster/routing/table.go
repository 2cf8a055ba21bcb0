package routing

import "github.com/pushfleet/pushfleet/pushd/cluster/partition"

// table maps partitions to values. A lookup in a Go map misses the processor's cache two or three times, which
// is most of a message's time under the routing lock. The zero value is an empty table.
type table[T any] struct {
	index  [partition.Last + 1]uint16 // 1 + the position in ids and values; 0 if there is none
	ids    []partition.ID
	values []T
}

// find returns nil if there is no value. The pointer is valid until the next call of add or remove.
func (t *table[T]) find(id partition.ID) *T {
	if i := t.index[id]; i != 0 {
		return &t.values[i-1]
	}
	return nil
}

// add is like find, but creates a missing value.
func (t *table[T]) add(id partition.ID) *T {
	if t.index[id] == 0 {
		t.ids, t.values = append(t.ids, id), append(t.values, *new(T))
		t.index[id] = uint16(len(t.ids))
	}
	return t.find(id)
}

// remove needs a partition that has a value.
func (t *table[T]) remove(id partition.ID) {
	i, last := t.index[id]-1, len(t.ids)-1
	t.ids[i], t.values[i] = t.ids[last], t.values[last]
	t.index[t.ids[i]] = i + 1
	t.index[id] = 0
	clear(t.values[last:])
	t.ids, t.values = t.ids[:last], t.values[:last]
}

// all yields the values. The loop may remove the current one.
func (t *table[T]) all(yield func(partition.ID, T) bool) {
	for i := len(t.ids) - 1; i >= 0; i-- {
		if !yield(t.ids[i], t.values[i]) {
			return
		}
	}
}
