package forward

import (
	"sync"

	"github.com/pushfleet/pushfleet/internal/system/codec"
	"github.com/pushfleet/pushfleet/pushd/memory/keyed"
)

// lingerTicks is how long a name stays registered without a receiver, so that a client that
// polls or reconnects costs no request.
const lingerTicks = 3

// ID stands for a name on one gateway. It is a hash with a secret key, so it cannot be made to collide.
type ID uint64

// Names is the users and groups for which a gateway wants messages. It outlives sessions.
// Its methods may be called from any goroutine, and do not wait.
//
// A name is covered when every message to it after the gateway's position is going to reach the
// gateway. Without a live session the gateway reads the whole store, and all names are covered.
type Names struct {
	secret keyed.Key

	mu      sync.Mutex
	keys    map[ID]Key
	shared  map[ID]uint32 // further holds of a name, beyond the first
	idle    map[ID]uint32 // names without a receiver, and the tick at which each is removed
	ticks   uint32
	session *Session
}

// NewNames returns an empty set.
func NewNames() *Names {
	return &Names{secret: keyed.New(), keys: map[ID]Key{}, shared: map[ID]uint32{}, idle: map[ID]uint32{}}
}

// ID returns the ID of a name.
func (n *Names) ID(group bool, name []byte) ID {
	if group {
		return ^ID(n.secret.Sum(name))
	}
	return ID(n.secret.Sum(name))
}

// Hold adds a name until a matching Release or Remove, and reports whether it is new.
func (n *Names) Hold(group bool, name []byte) (added bool) {
	id := n.ID(group, name)
	n.mu.Lock()
	defer n.mu.Unlock()
	_, idle := n.idle[id]
	if added = n.add(id, group, name); !added && !idle {
		n.shared[id]++
	}
	delete(n.idle, id)
	return added
}

// Lease adds a name for a few ticks, unless it is held, and reports whether it is new.
func (n *Names) Lease(group bool, name []byte) (added bool) {
	id := n.ID(group, name)
	n.mu.Lock()
	defer n.mu.Unlock()
	added = n.add(id, group, name)
	if _, idle := n.idle[id]; idle || added {
		n.idle[id] = n.ticks + lingerTicks
	}
	return added
}

func (n *Names) add(id ID, group bool, name []byte) bool {
	if _, ok := n.keys[id]; ok {
		return false
	}
	k := KeyOf(group, name)
	if n.keys[id] = k; n.session != nil {
		n.session.add(id, k)
	}
	return true
}

// drop undoes a Hold, and reports whether it was the last.
func (n *Names) drop(id ID) bool {
	switch n.shared[id] {
	case 0:
		_, ok := n.keys[id]
		return ok
	case 1:
		delete(n.shared, id)
	default:
		n.shared[id]--
	}
	return false
}

// Release undoes a Hold. After the last, the name expires within a few ticks.
func (n *Names) Release(id ID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.drop(id) {
		n.idle[id] = n.ticks + lingerTicks
	}
}

// Remove undoes a Hold. After the last, the name is removed at once.
func (n *Names) Remove(id ID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.drop(id) {
		n.remove(id)
	}
}

func (n *Names) remove(id ID) {
	if k, ok := n.keys[id]; ok && n.session != nil {
		n.session.remove(k)
	}
	delete(n.keys, id)
	delete(n.idle, id)
}

// Has reports whether a name is in the set.
func (n *Names) Has(id ID) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	_, ok := n.keys[id]
	return ok
}

// Len returns the number of names.
func (n *Names) Len() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.keys)
}

// Await reports whether any of the names is not covered yet. If so, it calls covered once they
// all are, from another call that holds no lock of this package; covered must not wait.
func (n *Names) Await(ids []ID, covered func()) (waits bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.session != nil && n.session.await(ids, covered)
}

// Lookup requests the Record of a user who is in the set. It is false if no session can provide it.
// If the session ends first, the record does not come.
func (n *Names) Lookup(user string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := n.session
	if s == nil || s.phase < joining {
		return false
	}
	r := s.next()
	*r = codec.AppendBytes(append(*r, opLookup), user)
	s.notify()
	return true
}

// Tick removes the names that have expired and returns them. Call it once a second.
func (n *Names) Tick() (expired []ID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ticks++
	for id, at := range n.idle {
		if at == n.ticks {
			n.remove(id)
			expired = append(expired, id)
		}
	}
	return expired
}
