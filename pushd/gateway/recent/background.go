package recent

import "sync"

// background runs the searches that no returning client waits for, a few at a time.
type background struct {
	mu       sync.Mutex
	queue    []*search
	running  int
	starting bool // a goroutine is in the loop of start
}

// backgroundMax leaves most of the fleet's recalls to clients.
const backgroundMax = 64

// add ignores nil.
func (b *background) add(s *search) {
	if s != nil {
		b.mu.Lock()
		b.queue = append(b.queue, s)
		b.start()
	}
}

func (b *background) finish() {
	b.mu.Lock()
	b.running--
	b.start()
}

// start releases the lock.
func (b *background) start() {
	defer b.mu.Unlock()
	if b.starting {
		return
	}
	b.starting = true
	for len(b.queue) > 0 && b.running < backgroundMax {
		s := b.queue[0]
		b.queue = b.queue[1:]
		b.running++
		b.mu.Unlock()
		s.hurry(b.finish)
		b.mu.Lock()
	}
	if len(b.queue) == 0 {
		b.queue = nil // frees the memory of a storm
	}
	b.starting = false
}

// Copying reports whether logs are waiting for their positions in the background.
func (s *Set) Copying() bool {
	s.background.mu.Lock()
	defer s.background.mu.Unlock()
	return len(s.background.queue)+s.background.running > 0
}
