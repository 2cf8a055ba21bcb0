package nodes

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func TestReferenceIsPassedOnOnlyOnce(t *testing.T) {
	all := &trials{byRollout: map[string]*trial{}}
	var ended []keeperapi.Rollout
	f := func(id string, inherits bool) {
		t.Helper()
		r := keeperapi.Rollout{ID: id, Values: map[string]string{"conns.max": "9"}, Phase: keeperapi.PhaseBroke, EndedAt: 1000}
		own := all.begin(&look{now: 1000, rollout: r}, ended)
		if got := len(own.before) > 0; got != inherits {
			t.Errorf("%s inherits a reference: %v, want %v", id, got, inherits)
		}
		own.before["a"] = nil
		own.harmedAt = 1000
		all.byRollout[id] = own
		ended = append(ended, r)
	}
	f("first", false)
	f("second", true)
	f("third", false)
}
