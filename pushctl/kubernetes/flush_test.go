package kubernetes

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// stoppingNode has clients until some time after its drain, and events until its back end returns.
type stoppingNode struct {
	hasBackEnd       bool
	leaving, outage  time.Duration
	began, drainedAt time.Time
}

func (n *stoppingNode) Drain(context.Context, pushdapi.DrainOrder) (pushdapi.Drain, error) {
	n.drainedAt = time.Now()
	return pushdapi.Drain{}, nil
}

func (n *stoppingNode) Stats(context.Context) (*pushdapi.Stats, error) {
	s := new(pushdapi.Stats)
	if n.drainedAt.IsZero() || time.Since(n.drainedAt) < n.leaving {
		s.Connections.Total = 10
	}
	if n.hasBackEnd {
		s.Events = new(pushdapi.Events)
	}
	if time.Since(n.began) < n.outage {
		s.Events.Queued = 3
	}
	return s, nil
}

func TestGatewayWaitsForItsBackEnd(t *testing.T) {
	f := func(n stoppingNode, want time.Duration, wantLoss bool) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			n.began = time.Now()
			err := flushEvents(t.Context(), &n, 90*time.Second)
			if took := time.Since(n.began); took != want || (err != nil) != wantLoss || n.drainedAt.IsZero() == n.hasBackEnd {
				t.Errorf("%+v: took %v, want %v; %v", n, took, want, err)
			}
		})
	}
	f(stoppingNode{}, 0, false)
	f(stoppingNode{hasBackEnd: true, leaving: 5 * time.Second}, 5*time.Second, false)
	f(stoppingNode{hasBackEnd: true, leaving: time.Hour}, flushDrainMax, false)
	f(stoppingNode{hasBackEnd: true, leaving: 5 * time.Second, outage: time.Minute}, time.Minute, false)
	f(stoppingNode{hasBackEnd: true, outage: time.Hour}, 90*time.Second, true)
}
