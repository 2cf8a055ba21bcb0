package router

import "github.com/pushfleet/pushfleet/pushd/gateway/replay"

// bufferOf returns the replay buffer of a user record. The record 0 has none.
func (s *shard) bufferOf(u uint32) (replay.Buffer, bool) {
	index := s.users[u].buffer
	return s.buffers.Buffer(index), index != 0
}

// ensureBuffer makes a user resumable.
func (s *shard) ensureBuffer(u uint32) replay.Buffer {
	if s.users[u].buffer == 0 {
		s.users[u].buffer = s.buffers.Create(u)
		s.restorePosition(u)
	}
	return s.buffers.Buffer(s.users[u].buffer)
}

// ensureBufferLater is ensureBuffer outside a new session. A buffer that continues a former position begins idle, and
// would expire although its user is connected.
func (s *shard) ensureBufferLater(u uint32) replay.Buffer {
	isNew := s.users[u].buffer == 0
	b := s.ensureBuffer(u)
	if isNew && s.online(u) {
		b.Connect(nil)
	}
	return b
}

// withBuffer calls f with the locked replay buffer of a user, if there is one.
func (r *Router) withBuffer(user string, f func(replay.Buffer)) {
	s, tag := r.lookup([]byte(user))
	s.mu.Lock()
	_, u := s.find(tag, []byte(user))
	if b, ok := s.bufferOf(u); ok {
		f(b)
	}
	s.mu.Unlock()
	r.evict()
}

// withNewBuffer is like withBuffer, but creates the user and the buffer if necessary.
func (r *Router) withNewBuffer(user []byte, f func(b replay.Buffer, connected bool) error) error {
	s, tag := r.lookup(user)
	s.mu.Lock()
	defer s.mu.Unlock()
	_, u := s.find(tag, user)
	if u == 0 {
		u = s.insert(tag, user)
	}
	if u == 0 {
		return ErrFull
	}
	return f(s.ensureBufferLater(u), s.online(u))
}

// eachShard calls f with each shard, locked.
func (r *Router) eachShard(f func(*shard)) {
	for i := range r.shards {
		s := &r.shards[i]
		s.mu.Lock()
		f(s)
		s.mu.Unlock()
	}
}

// expirePerLock limits how long Expire holds a shard.
const expirePerLock = 256

// Expire removes the users whose last connection closed at least replay.ttl ago. now is the node's
// millisecond clock. Call it about once a second.
func (r *Router) Expire(now uint32) {
	if r.copying.Load() {
		return
	}
	r.expireLogs()
	r.Activity.Expire()
	r.expirePositions(now)
	ttl := uint32(r.knobs.ReplayTTL.Get().Milliseconds())
	for i := range r.shards {
		for more := true; more; {
			more = r.shards[i].expire(now, ttl)
		}
	}
}

func (s *shard) expire(now, ttl uint32) (more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.buffers.ExpireImports(now)
	for range expirePerLock {
		b, ok := s.buffers.Expired(now, ttl)
		if !ok {
			return false
		}
		s.remove(b.Owner())
	}
	return true
}

// evict enforces replay.bytes_max. It frees a sixteenth of the limit, so that few messages cause a search.
func (r *Router) evict() {
	limit := r.replayBytes.Get()
	if r.buffers.Bytes() <= limit || !r.evicting.TryLock() {
		return
	}
	defer r.evicting.Unlock()
	for r.buffers.Bytes() > limit-limit/16 {
		s := r.leastRecentlyUsed()
		if s == nil {
			return
		}
		s.mu.Lock()
		s.buffers.Evict()
		s.mu.Unlock()
	}
}

// leastRecentlyUsed returns the shard to evict from, or nil if all buffers are empty.
func (r *Router) leastRecentlyUsed() (oldest *shard) {
	now, highest := r.clock(), uint32(0)
	r.eachShard(func(s *shard) {
		if age, ok := s.buffers.EvictionAge(now); ok && (oldest == nil || age > highest) {
			oldest, highest = s, age
		}
	})
	return oldest
}
