package service

import (
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// sampleMax is the number of an application's connections up to which a Census is exact.
const sampleMax = 1024

// Census counts the different users of each application among a node's connections. It keeps all connections of a
// sample of the users, so it needs no memory for each connection. The zero value is ready, and safe for concurrent use.
type Census struct {
	mu   sync.Mutex
	apps map[uint8]*population
}

type population struct {
	conns  int64
	limit  uint32            // the highest hash in the sample
	sample map[uint64]uint32 // the user's hash, by connection
	online *pushdapi.Online  // the last result; nil after a change
}

// Enter counts a connection, which has an ID that is unique on the node. user is the result of Hash.
func (c *Census) Enter(app uint8, conn uint64, user uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.apps == nil {
		c.apps = map[uint8]*population{}
	}
	if c.apps[app] == nil {
		c.apps[app] = &population{limit: math.MaxUint32, sample: map[uint64]uint32{}}
	}
	p := c.apps[app]
	p.conns++
	p.online = nil
	if len(p.sample) < sampleMax/8 { // most users have left since the limit was lowered
		p.limit = p.limit<<1 | 1
	}
	if user > p.limit {
		return
	}
	p.sample[conn] = user
	if len(p.sample) > sampleMax {
		p.limit >>= 1
		maps.DeleteFunc(p.sample, func(_ uint64, user uint32) bool { return user > p.limit })
	}
}

// Leave undoes Enter.
func (c *Census) Leave(app uint8, conn uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.apps[app]
	p.conns--
	p.online = nil
	delete(p.sample, conn)
	if p.conns == 0 {
		delete(c.apps, app)
	}
}

// Online returns the users of each application that has any.
func (c *Census) Online() map[uint8]pushdapi.Online {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := map[uint8]pushdapi.Online{}
	for app, p := range c.apps {
		if p.online == nil {
			p.online = p.count()
		}
		all[app] = *p.online
	}
	return all
}

func (p *population) count() *pushdapi.Online {
	if len(p.sample) == 0 {
		return &pushdapi.Online{Users: p.conns}
	}
	users := slices.Compact(slices.Sorted(maps.Values(p.sample)))
	share := float64(len(users)) / float64(len(p.sample))
	return &pushdapi.Online{Users: int64(math.Round(share * float64(p.conns))), Sketch: pushdapi.AddToSketch(nil, users...)}
}

// Hash returns a user's hash for a Census, which is the same on all nodes. It is FNV-1a with a final mix, because an
// upgrade computes it for every connection.
func Hash(user string) uint32 {
	h := uint64(14695981039346656037)
	for i := range len(user) {
		h = (h ^ uint64(user[i])) * 1099511628211
	}
	return uint32((h ^ h>>32) * 0x9e3779b97f4a7c15 >> 32)
}
