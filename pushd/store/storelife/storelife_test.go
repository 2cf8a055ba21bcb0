package storelife

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/storeplan"
)

// TestSimulatedStores in pushd/control/membership runs whole life cycles. This test checks single decisions.
func TestNext(t *testing.T) {
	f := func(name string, want Action, change func(*Facts, *keeperapi.Replica)) Step {
		t.Helper()
		store := keeperapi.Store{Generation: 1, Copies: 3, Replicas: []keeperapi.Replica{{Node: "a", Dir: "dir"}, {Node: "b", Dir: "b"}, {Node: "c", Dir: "c"}}}
		facts := &Facts{Node: "a", Peers: &keeperapi.Peers{Current: true, Record: &keeperapi.Stores{Shards: []keeperapi.Store{store}}},
			Offer: keeperapi.StoreOffer{Dir: "dir", Data: keeperapi.DataReplica, Inbox: 3}, Label: Label{Dir: "dir"},
			Role: storeplan.Role{Copies: 3}, Met: true, Quorum: true}
		change(facts, &store.Replicas[0])
		step := Next(facts)
		if step.Action != want {
			t.Errorf("%s: %q, want %q", name, step.Action, want)
		}
		return step
	}
	type replica = *keeperapi.Replica
	f("a recorded replica", Open, func(*Facts, replica) {})
	f("without the other replicas", Wait, func(f *Facts, _ replica) { f.Quorum = false })
	f("open while the others are away", Wait, func(f *Facts, _ replica) { f.Open, f.Quorum = 3, false })
	f("without the secret", Wait, func(f *Facts, _ replica) { f.Met = false })
	f("after a failure", Wait, func(f *Facts, _ replica) { f.Delayed = []Action{Open} })
	f("during another action", Wait, func(f *Facts, _ replica) { f.Busy = true })
	f("rejected", Close, func(f *Facts, _ replica) { f.Open, f.Barred = 3, true })
	f("a count that fails does not keep it closed", Open, func(f *Facts, _ replica) { f.Stored, f.Delayed = true, []Action{Count} })
	f("copying", Wait, func(f *Facts, _ replica) { f.Open, f.Superseded = 3, true })
	f("copied", DeleteDamaged, func(f *Facts, _ replica) { f.Open, f.Superseded, f.Offer.Complete = 3, true, 7 })
	f("standing alone", Open, func(f *Facts, _ replica) { f.Peers, f.Role.Copies = nil, 1 })

	if step := f("unreadable", Announce, func(f *Facts, _ replica) { f.Unreadable = true }); step.Role != (storeplan.Role{}) {
		t.Errorf("an unreadable replica announces %+v", step.Role)
	}
	f("large", Announce, func(f *Facts, _ replica) { f.Slow = true })
	f("large and announced", Recover, func(f *Facts, _ replica) { f.Slow, f.Role = true, storeplan.Role{Recovering: true} })
	f("large without the keepers", Open, func(f *Facts, _ replica) { f.Slow, f.Peers.Current = true, false })
	f("large and alone", Recover, func(f *Facts, _ replica) { f.Slow, f.Peers, f.Role = true, nil, storeplan.Role{} })
	f("unreadable and announced", Wait, func(f *Facts, _ replica) { f.Unreadable, f.Role = true, storeplan.Role{} })
	for _, damaged := range []bool{false, true} {
		step := f("chosen again", StartEmpty, func(f *Facts, r replica) {
			*r = keeperapi.Replica{Node: "a", Dir: "new", From: "dir", Filling: 7}
			f.Role, f.Unreadable, f.Damaged = storeplan.Role{Spare: true}, damaged, damaged
		})
		if step.Role.Start != "new" || step.Rebuilds != damaged {
			t.Errorf("damaged %t: %+v", damaged, step)
		}
	}
	f("an empty directory without a record", Wait, func(f *Facts, _ replica) {
		f.Peers.Record, f.Role = nil, storeplan.Role{}
		f.Offer = keeperapi.StoreOffer{Dir: "dir", Inbox: 1}
	})
}
