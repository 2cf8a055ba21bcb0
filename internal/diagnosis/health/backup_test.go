package health

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestFleetWithoutBackupStaysHealthy(t *testing.T) {
	f := func(b pushdapi.BackupAge, want string) {
		t.Helper()
		v := soundFleet(3)
		v.Nodes[1].Stats.Backup = b
		r := Judge(v)
		if got := strings.Join(r.Risks, ""); r.State != StateOK || !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%+v: state %s, risks %q", b, r.State, r.Risks)
		}
	}
	f(pushdapi.BackupAge{}, "") // set up by hand
	f(pushdapi.BackupAge{Supported: true}, "schedule pushctl backup")
	f(pushdapi.BackupAge{Supported: true, ScheduledSeconds: 60}, "no backup yet")
	f(pushdapi.BackupAge{Supported: true, DoneSeconds: 60}, "")
}
