package app

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Release 0.3.0 refuses a socket ID in this way.
func TestKnownReportsARefusedRequest(t *testing.T) {
	a := &Answers[int]{Asked: 1, Silent: []SilentNode{{Err: &pushdapi.Error{Status: 400, Code: "bad_conn"}}}}
	if code := ExitCode(a.Known()); code != 2 {
		t.Errorf("exit status %d, want 2", code)
	}
}
