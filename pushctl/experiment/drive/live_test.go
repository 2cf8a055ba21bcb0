package drive

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

func wait(t *testing.T, what string, ok func() bool, show ...func() any) {
	t.Helper()
	if testwait.For(90 * time.Second).Every(20 * time.Millisecond).Reached(ok) {
		return
	}
	for _, f := range show {
		t.Logf("%+v", f())
	}
	t.Fatalf("did not happen: %s", what)
}
