package router

import "bytes"

// Roll returns some of the users whose names begin so, of those who are connected or held to
// resume, and where to go on; 0 is the beginning, and the end. Who stays is named once.
func (r *Router) Roll(prefix string, cursor uint64) (users []string, next uint64) {
	const most = 1000 // looked at under one lock
	for at, from := cursor>>32, uint32(cursor); at < shards; at, from = at+1, 0 {
		s := &r.shards[at]
		s.mu.Lock()
		high := s.userFree.High()
		for u := from + 1; u <= min(high, from+most); u++ {
			name := s.appendName(nil, &s.users[u])
			_, tag := r.lookup(name)
			if _, found := s.find(tag, name); found == u && bytes.HasPrefix(name, []byte(prefix)) { // else the record is free
				users = append(users, string(name))
			}
		}
		s.mu.Unlock()
		if from+most < high || len(users) >= most {
			return users, at<<32 | uint64(from+most)
		}
	}
	return users, 0
}
