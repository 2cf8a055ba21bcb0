package lifecycle

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
)

func TestReady(t *testing.T) {
	f := func(successor bool, p Phase, want string) {
		t.Helper()
		s := New(successor)
		s.Enter(p)
		if got := fmt.Sprint(s.Ready()); got != want {
			t.Errorf("%s, successor = %t: got %s, want %s", p, successor, got, want)
		}
	}
	f(false, Starting, "node is starting")
	f(true, Starting, "<nil>")
	f(false, Serving, "<nil>")
	f(true, Draining, "node is draining")
	f(true, HandedOver, "node is handed over")
}

func TestRestartIsRefusedUnlessTheNodeServesUndisturbed(t *testing.T) {
	s := New(false)
	r := NewRestarter(s, func(e timeline.Event) { t.Errorf("noted %s", e) })
	f := func(want string) {
		t.Helper()
		err := r.Request(t.Context(), "test", false)
		if err == nil || !strings.Contains(err.Error(), want) || len(r.Requested()) > 0 {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	f("the node is starting")
	s.Enter(Serving)
	if !s.TryLock() {
		t.Fatal("a refused restart has kept the lock")
	}
	f("an upgrade is in progress")
	s.Unlock()
	if !s.BeginStop(t.Context()) || s.BeginStop(t.Context()) {
		t.Error("a serving node must begin to stop exactly once")
	}
	f("the node is draining")
}
