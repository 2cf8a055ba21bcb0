package feed

import "sync"

// table holds the groups that users follow. A user costs about 40 bytes, and each of their groups 4.
// Users are identified by keyed 64-bit hashes of their names.
type table struct {
	mu    sync.RWMutex
	users map[uint64]uint32 // the start of each user's list
	lists []uint32          // each list is a count, followed by that many indexes into names
	freed int               // unused elements of lists
	names []string
	ids   map[string]uint32 // indexes into names

	applied uint64        // the newest record that was passed to Followed
	changed chan struct{} // closed by advance
}

func newTable() *table {
	t := &table{changed: make(chan struct{})}
	t.allocate(0, 0)
	return t
}

func (t *table) allocate(users, elements int) {
	t.users = make(map[uint64]uint32, users)
	t.lists = make([]uint32, 0, elements)
	t.freed = 0
	t.names = nil
	t.ids = map[string]uint32{}
}

func (t *table) clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.allocate(0, 0)
	t.applied = 0
}

func (t *table) of(user uint64) (groups []string) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	at, ok := t.users[user]
	if !ok {
		return nil
	}
	for _, id := range t.lists[at+1:][:t.lists[at]] {
		groups = append(groups, t.names[id])
	}
	return groups
}

// set replaces the list of a user and returns the one before.
func (t *table) set(user uint64, groups []string) (before []string) {
	before = t.of(user)
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(before) > 0 {
		t.freed += 1 + len(before)
		delete(t.users, user)
	}
	if len(groups) > 0 {
		t.add(user, groups)
	}
	if t.freed > 1<<16 && t.freed > len(t.lists)/2 {
		t.compact()
	}
	return before
}

func (t *table) add(user uint64, groups []string) {
	t.users[user] = uint32(len(t.lists))
	t.lists = append(t.lists, uint32(len(groups)))
	for _, g := range groups {
		id, ok := t.ids[g]
		if !ok {
			id = uint32(len(t.names))
			t.names = append(t.names, g)
			t.ids[g] = id
		}
		t.lists = append(t.lists, id)
	}
}

// compact frees the lists and names that are no longer used.
func (t *table) compact() {
	old, lists, names := t.users, t.lists, t.names
	t.allocate(len(old), len(lists)-t.freed)
	var groups []string
	for user, at := range old {
		groups = groups[:0]
		for _, id := range lists[at+1:][:lists[at]] {
			groups = append(groups, names[id])
		}
		t.add(user, groups)
	}
}

// advance notes that the records up to seq are applied.
func (t *table) advance(seq uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.applied = seq
	close(t.changed)
	t.changed = make(chan struct{})
}

// progress returns the newest applied record, and a channel that the next call of advance closes.
func (t *table) progress() (applied uint64, changed <-chan struct{}) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.applied, t.changed
}
