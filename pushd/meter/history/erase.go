package history

import "context"

// Erase removes the entries of a set of users. It holds the log's lock for one chunk at a time.
func (l *Log) Erase(ctx context.Context, erased func(user string) bool) {
	if !l.On() {
		return
	}
	if l.Flush != nil {
		l.Flush(ctx)
	}
	for of := range l.lists {
		for number := 0; l.eraseChunk(of, &number, erased); number++ {
		}
	}
}

// eraseChunk works on the oldest chunk from number on, and reports whether there is one.
func (l *Log) eraseChunk(of int, number *int, erased func(user string) bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &l.lists[of]
	if *number = max(*number, s.first); *number >= s.first+len(s.chunks) {
		return false
	}
	c := &s.chunks[*number-s.first]
	all, kept := l.memory[c.offset:c.offset+c.used], 0
	for e, entries := new(Entry), all; len(entries) > 0; {
		_, rest := e.decode(entries)
		if e.Flags&escaped != 0 {
			e.User = unescape(e.User)
		}
		if !erased(string(e.User)) {
			kept += copy(all[kept:], entries[:len(entries)-len(rest)])
		}
		entries = rest
	}
	clear(all[kept:])
	if kept < c.used {
		c.used, c.filter = kept, nil
	}
	return true
}
