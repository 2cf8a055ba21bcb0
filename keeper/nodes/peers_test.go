package nodes

import (
	"context"
	"encoding/json"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// social is a node that is told of others, and gives signs of life.
type social struct {
	*peer
	told atomic.Pointer[keeperapi.Peers]
}

func (b *bench) social(id, address, secret string) *social {
	b.t.Helper()
	s := &social{peer: b.greet(keeperapi.Hello{Join: keeperapi.Join{ID: id, Epoch: "1"}, Peer: &keeperapi.Peer{Address: address}, Secret: secret})}
	lines, ended := json.NewDecoder(s.in), make(chan struct{})
	go func() { // ends with the connection
		defer close(ended)
		for {
			var f keeperapi.KeeperFrame
			if lines.Decode(&f) != nil {
				return
			}
			if f.Peers != nil {
				s.told.Store(f.Peers)
			}
		}
	}()
	go func() { // likewise
		for {
			select {
			case <-ended:
				return
			case <-time.After(DefaultTiming().Beat):
				_, _ = s.conn.Write([]byte(`{"beat":{}}` + "\n"))
			}
		}
	}()
	return s
}

// knows holds a node to whom it knows a second later, and returns the secret.
func (s *social) knows(want string) string {
	s.t.Helper()
	<-time.After(time.Second) // of the test's own clock
	synctest.Wait()
	told := s.told.Load()
	if told == nil {
		told = &keeperapi.Peers{}
	}
	var all []string
	for _, n := range told.List {
		all = append(all, n.ID+"@"+n.Address)
	}
	if told.Partial {
		all = append(all, "…")
	}
	if got := strings.Join(all, " "); got != want {
		s.t.Errorf("told of %q, want %q", got, want)
	}
	return told.Secret
}

func TestNodesAreToldOfEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t)
		older := b.dial("gw-0", "1", 0).welcomed()
		first := b.social("gw-1", "", "")
		secret := first.knows("gw-1@")
		second := b.social("gw-2", "b:1", "")
		if len(secret) < 20 || second.knows("gw-1@ gw-2@b:1") != secret {
			t.Errorf("the secret is %q, and then another", secret)
		}
		first.say(keeperapi.NodeFrame{Peer: &keeperapi.Peer{Address: "a:1", Inbox: 1}})
		second.knows("gw-1@a:1 gw-2@b:1")
		first.knows("gw-1@a:1 gw-2@b:1")
		if f := older.take(); f.Knobs == nil {
			t.Errorf("a node of an older release was sent %+v", f)
		}

		first.conn.Close() // it may be alive, and only cut off from the keepers
		second.knows("gw-1@a:1 gw-2@b:1")
		time.Sleep(DefaultTiming().Lease + DefaultTiming().Renew)
		second.knows("gw-2@b:1")
		third := b.social("gw-3", "c:1", "")
		second.knows("gw-2@b:1 gw-3@c:1")
		third.say(keeperapi.NodeFrame{Leave: true})
		second.knows("gw-2@b:1 gw-3@c:1")
		third = b.social("gw-3", "", "") // an upgrade: it opens at the same address
		time.Sleep(2 * upgradeMax)
		second.knows("gw-2@b:1 gw-3@c:1")
		third.say(keeperapi.NodeFrame{Leave: true})
		time.Sleep(2 * upgradeMax)
		second.knows("gw-2@b:1")
	})
}

// TestNextLeaderIsToldTheSecret by the nodes, and does not take those for dead that
// have not come yet.
func TestNextLeaderIsToldTheSecret(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t)
		first := b.social("gw-1", "a:1", "")
		second := b.social("gw-2", "b:1", "")
		secret := second.knows("gw-1@a:1 gw-2@b:1")
		first.conn.Close()
		second.conn.Close()

		next := New(b.sessions.cfg)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); next.Open(ctx, func() string { return "" }) }()
		defer func() { cancel(); <-done }()
		synctest.Wait() // until it is open
		b.sessions = next
		fresh := b.social("gw-3", "c:1", "")
		fresh.knows("") // the others may have a secret
		first = b.social("gw-1", "a:1", secret)
		if fresh.knows("gw-1@a:1 gw-3@c:1 …") != secret || first.knows("gw-1@a:1 gw-3@c:1 …") != secret {
			t.Error("the secret has changed")
		}
		time.Sleep(DefaultTiming().Lease)
		first.knows("gw-1@a:1 gw-3@c:1")
	})
}

func TestNodesLearnOfARemovalInProgress(t *testing.T) {
	var p Peers
	trust := &state.Trust{Hosts: map[string]state.Host{"gw-3": {Applicant: keeperapi.Applicant{Name: "gw-3", Hash: "hash"}}}}
	f := func(leaving []state.Departure, want string) {
		t.Helper()
		trust.Roster.Leaving = leaving
		p.changed = false
		p.Follow(trust, 0)
		if got := strings.Join(p.keys.Leaving, " "); got != want || !p.changed {
			t.Errorf("the list names %q, want %q; it is sent again: %v", got, want, p.changed)
		}
	}
	f([]state.Departure{{Hash: "hash"}}, "gw-3")
	f(nil, "")
}
