package broker_test

import (
	"errors"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/broker/brokertest"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/store"
)

func TestRatesCountDropsAndContinueAcrossUpgrade(t *testing.T) {
	now := int64(time.Second)
	old, next := brokertest.New(t), brokertest.New(t)
	old.Clock = func() int64 { return now }
	next.Clock = old.Clock
	old.Rates()
	for range 100 {
		now += int64(time.Second)
		if _, err := old.Publish(t.Context(), broker.Options{}, slices.Repeat([]*message.Message{parse(t, `{"user":"bob","data":1}`)}, 50)...); err != nil {
			t.Fatal(err)
		}
		old.NewRelay().Finished(0, nil, []message.Outcome{message.Unreachable, message.Duplicate}, &routing.Counts{})
		old.Stored(0, store.WriteResult{Err: errors.New("no store")})
		old.Rates()
	}
	check := func(r *brokertest.Rig) {
		t.Helper()
		if published, dropped := r.Rates(); math.Abs(published[1]-50) > 1 || math.Abs(dropped[1]-2) > 0.1 {
			t.Errorf("published %v, dropped %v; want 50 and 2 over 10 s", published, dropped)
		}
	}
	check(old)
	a, b, err := handover.Pair()
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	defer b.Close()
	if err := errors.Join(old.HandOver(a), a.Flush()); err != nil {
		t.Fatal(err)
	}
	kind, record, err := b.Next()
	if err := errors.Join(err, next.TakeOver(kind, record)); err != nil {
		t.Fatal(err)
	}
	check(next)
}
