package catchup

import (
	"context"
	"maps"
	"slices"
	"sync"
)

// Pending has the adopted entries that are not yet in force for all open connections. The zero value has none.
type Pending struct {
	mu   sync.Mutex
	open map[chan struct{}]bool
}

// Begin adds the work for an entry, until done is called.
func (p *Pending) Begin() (done func()) {
	ended := make(chan struct{})
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open == nil {
		p.open = map[chan struct{}]bool{}
	}
	p.open[ended] = true
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.open, ended)
		close(ended)
	}
}

// Await returns when the work that was begun before the call is done, or when ctx is.
func (p *Pending) Await(ctx context.Context) {
	p.mu.Lock()
	open := slices.Collect(maps.Keys(p.open))
	p.mu.Unlock()
	for _, ended := range open {
		select {
		case <-ended:
		case <-ctx.Done():
		}
	}
}
