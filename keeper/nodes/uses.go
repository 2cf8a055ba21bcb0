package nodes

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// usesEvery is how often uses of tokens are written into the state. What a
// leader has heard since is lost with it, but for what nodes tell again.
const usesEvery = time.Minute

// uses are when and from where tokens last let somebody in, at keepers and at
// nodes, as far as this member has heard: not of what a follower answers by
// itself, as GET /metrics.
type uses struct {
	mu   sync.Mutex
	last keeperapi.TokenUses
}

// add takes over uses; a clock that is ahead must not hide later ones.
func (u *uses) add(more map[string]keeperapi.TokenUse, now keeperapi.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for name, use := range more {
		use.At = min(use.At, now)
		u.last.Add(name, use)
	}
}

// Used notes that a token lets somebody in; from is the peer's address.
func (d *Sessions) Used(token, from string) {
	if host, _, err := net.SplitHostPort(from); err == nil {
		from = host
	}
	now := d.cfg.Now()
	d.uses.add(map[string]keeperapi.TokenUse{token: {At: now, From: from}}, now)
}

// Tokens returns all tokens with their last uses, and forgets those of others.
func (d *Sessions) Tokens() []keeperapi.Token {
	all := d.cfg.State.Tokens()
	d.uses.mu.Lock()
	defer d.uses.mu.Unlock()
	heard := d.uses.last.Tokens
	d.uses.last.Tokens = nil
	for i := range all {
		t := &all[i]
		if use, ok := heard[t.Name]; ok && use.At >= t.At && (t.Used == nil || t.Used.At < use.At) { // not of one before by that name
			d.uses.last.Add(t.Name, use)
			t.Used = &use
		}
	}
	return all
}

// keepUses writes the uses into the state until ctx ends.
func (d *Sessions) keepUses(ctx context.Context) {
	tick := time.NewTicker(usesEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		var news keeperapi.TokenUses
		for _, t := range d.Tokens() {
			if was, ok := d.cfg.State.TokenByHash(t.Hash); ok && t.Used != nil && (was.Used == nil || was.Used.At < t.Used.At) {
				news.Add(t.Name, *t.Used)
			}
		}
		if len(news.Tokens) > 0 {
			d.propose(ctx, state.Command{Op: state.OpUsed, Body: news})
		}
	}
}
