package nodes

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// newLeader returns a leader that starts after the leases of gw-1 and gw-2 have expired.
func newLeader(t *testing.T) (b *bench, secret string) {
	b = open(t)
	first, second := b.social("gw-1", "a:1", ""), b.social("gw-2", "b:1", "")
	secret = second.knows("gw-1@a:1 gw-2@b:1")
	first.conn.Close()
	second.conn.Close()
	<-time.After(2 * DefaultTiming().Lease)

	b.sessions = New(b.sessions.cfg)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		b.sessions.Open(ctx, func() string { return "" })
	}()
	t.Cleanup(func() {
		cancel()
		<-done
	})
	synctest.Wait()
	return b, secret
}

func TestNewLeaderWaitsHalfALeaseForMissingNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, secret := newLeader(t)
		first := b.social("gw-1", "a:1", secret)
		<-time.After(DefaultTiming().Lease/2 - 2*time.Second) // knows waits for a further second
		first.knows("gw-1@a:1 …")
		<-time.After(2 * time.Second)
		first.knows("gw-1@a:1")
	})
}

func TestListIsPartialWhileANodeIsBeingAdmitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, secret := newLeader(t)
		first := b.social("gw-1", "a:1", secret)
		first.knows("gw-1@a:1 …")
		s := &session{all: b.sessions, join: keeperapi.Join{ID: "gw-2"}}
		if err := b.sessions.enter(s); err != nil {
			t.Fatal(err)
		}
		defer b.sessions.leave(s)
		first.knows("gw-1@a:1 …")
	})
}

func TestFormerLeaderDoesNotTakeTheNodesForStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t)
		b.sessions = New(b.sessions.cfg)
		ctx, resign := context.WithCancel(t.Context())
		defer resign()
		go b.sessions.Open(ctx, func() string { return "" })
		synctest.Wait()
		b.social("gw-1", "a:1", "").knows("gw-1@a:1")
		if b.sessions.Fleet().Partial {
			t.Error("the leader has not heard from all nodes")
		}
		resign()
		<-time.After(time.Second)
		if !b.sessions.Fleet().Partial {
			t.Error("the former leader still judges the fleet")
		}
	})
}
