package erase

import (
	"context"
	"encoding/json"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/store"
)

func newRecord(t *testing.T) *revocation.Record {
	record, err := revocation.Open(revocation.Config{Knobs: revocation.NewKnobs(knob.NewRegistry())})
	if err != nil {
		t.Fatal(err)
	}
	return record
}

// The store's leader dates a message, and may be any node.
func TestDeletionDividesMessagesAtTheCallWhateverTheClocks(t *testing.T) {
	for _, skew := range []time.Duration{0, 700 * time.Millisecond, -700 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			leader := New(Config{Node: "leader", Record: newRecord(t)})
			e := New(Config{Node: "a", Record: newRecord(t), Peers: func() []string { return []string{"leader", "down"} },
				SendOrders: func([]revocation.Entry, []string) {},
				Ask: func(_ context.Context, node, question string) []byte {
					var r response
					if node != "leader" || json.Unmarshal(leader.Answer(question), &r) != nil {
						return nil
					}
					r.Now += skew.Microseconds()
					text, _ := json.Marshal(r)
					return text
				}})
			stored := func() *store.Message {
				return &store.Message{Group: true, To: []byte("room"), Time: time.Now().Add(skew).UnixMilli(), Data: []byte(`"data":1}`)}
			}
			before := stored()
			unanswered, err := e.Revoke(t.Context(), revocation.DeletionOfAll(true, "room"))
			if err != nil || !slices.Equal(unanswered, []string{"down"}) {
				t.Errorf("unanswered %q, %v", unanswered, err)
			}
			for _, node := range []*Eraser{e, leader} {
				if !node.Record.Hides(before) || node.Record.Hides(stored()) {
					t.Errorf("with a skew of %v, %s hides the earlier message: %v, and the later one: %v", skew, node.Node, node.Record.Hides(before), node.Record.Hides(stored()))
				}
			}
		})
	}
}
