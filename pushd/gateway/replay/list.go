package replay

// The lists that a buffer can be in.
const (
	listByUse = iota
	listIdle
	listKinds
)

type links struct{ next, prev uint32 }

// list is a doubly linked list of buffers. The index 0 ends it.
type list struct {
	headers     []header
	kind        int
	first, last uint32
	length      int64
}

func (l *list) links(i uint32) *links { return &l.headers[i].lists[l.kind] }

func (l *list) contains(i uint32) bool { return l.first == i || l.links(i).prev != 0 }

func (l *list) pushBack(i uint32) {
	*l.links(i) = links{prev: l.last}
	if l.last != 0 {
		l.links(l.last).next = i
	} else {
		l.first = i
	}
	l.last = i
	l.length++
}

// remove does nothing if the buffer is not in the list.
func (l *list) remove(i uint32) {
	if !l.contains(i) {
		return
	}
	own := l.links(i)
	if own.prev != 0 {
		l.links(own.prev).next = own.next
	} else {
		l.first = own.next
	}
	if own.next != 0 {
		l.links(own.next).prev = own.prev
	} else {
		l.last = own.prev
	}
	*own = links{}
	l.length--
}
