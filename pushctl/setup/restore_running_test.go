package setup

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func TestOnlyNewKeepersAreRestoredWithoutBeingAsked(t *testing.T) {
	f := func(name, cluster string, want bool, changes ...keeperapi.Time) {
		t.Helper()
		var audit []keeperapi.Audit
		for _, at := range changes {
			audit = append(audit, keeperapi.Audit{At: at})
		}
		if got := createdAfter(&keeperapi.Backup{Cluster: "old", At: 1000}, cluster, audit); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
	f("the keepers of the backup", "old", false, 500, 1500)
	f("the same keepers, whose audit log has been trimmed", "old", false, 1500)
	f("recovered or restored keepers", "new", false, 500, 1500)
	f("empty keepers", "new", true)
	f("new keepers with a first token", "new", true, 1500)
}
