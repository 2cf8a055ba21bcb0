package agent

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// refusing accepts all documents but one.
type refusing struct {
	Documents
	id string
}

func (*refusing) Withdraw()           {}
func (*refusing) Save([]string) error { return nil }
func (r *refusing) CheckChange(_, id string, _ time.Time) error {
	if id == r.id {
		return errors.New("expired")
	}
	return nil
}

func TestItemsAfterAutomaticReverts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "config.certificates"
		registry, documents := someKnobs(), &refusing{}
		inUse := knob.NewDocument(registry, knob.Spec{Name: name, Help: "A document.", Risk: knob.High}, func(id string) (string, error) { return id, nil })
		a, err := New(Config{ID: "a", Registry: registry, Documents: documents})
		if err != nil {
			t.Fatal(err)
		}
		now := keeperapi.TimeOf(time.Now())
		update := func(cluster string, revision uint64, held *keeperapi.Held, want string) {
			t.Helper()
			handler{a}.Update(keeperapi.Update{Cluster: cluster, Full: true, Revision: revision, Now: now, Knobs: map[string]*keeperapi.Held{name: held}})
			if inUse.Get() != want {
				t.Fatalf("r%d: %q, want %q", revision, inUse.Get(), want)
			}
		}
		update("lost", 1, fleet(1, "doc-a"), "doc-a")
		update("new", 2, nil, "doc-a")
		update("new", 3, canary(3, "doc-b", nil), "doc-b")
		update("new", 4, nil, "doc-a")
		update("new", 5, fleet(5, "doc-b"), "doc-b")
		update("new", 6, nil, "")

		documents.id = "doc-a"
		update("new", 7, until(fleet(7, "doc-b"), now+1000, *later("doc-a")), "doc-b")
		a.tick(time.Now().Add(time.Minute))
		if inUse.Get() != "doc-b" || len(a.State().Drift) != 1 {
			t.Errorf("after the deadline: %q, drift %v", inUse.Get(), a.State().Drift)
		}
		documents.id = ""
		a.tick(time.Now().Add(time.Hour))
		if inUse.Get() != "doc-a" {
			t.Error("the refused version is not tried again")
		}
	})
}
