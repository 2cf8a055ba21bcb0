package diagnose

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestWhyShowsTheClientsReport(t *testing.T) {
	report := &pushdapi.Report{Stage: pushdapi.StageToken, Reason: "timeout", Client: "shop/4", AgoSeconds: 5}
	found := []whyFound{{info: &pushdapi.UserInfo{Node: "a"}}, {info: &pushdapi.UserInfo{Node: "b", Report: report}}}
	lines := absentLines([]*whyAbsent{{User: "ann"}}, 0, 0, (&whying{arg: "ann"}).reported(found))
	if !strings.Contains(lines[1], "shop/4 reported a failure 5 s ago at the stage token") {
		t.Errorf("got %q", lines)
	}
}
