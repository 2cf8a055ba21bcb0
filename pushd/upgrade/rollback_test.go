package upgrade

import (
	"context"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/knob"
)

func TestRollbackWaitsForARemoval(t *testing.T) {
	prepared := false
	r := Rollback{Knobs: knob.NewRegistry(), StateDir: t.TempDir(), Leaving: []string{"gw-3"}, PrepareStore: func(context.Context) (func(), error) {
		prepared = true
		return func() {}, nil
	}}
	if _, err := r.Prepare(func(string) {}); err == nil || !strings.Contains(err.Error(), "pushctl nodes remove gw-3 --cancel") || prepared {
		t.Errorf("during a removal: %v, and the store was prepared: %v", err, prepared)
	}
	r.Leaving = nil
	if _, err := r.Prepare(func(string) {}); err != nil || !prepared {
		t.Errorf("afterwards: %v, and the store was prepared: %v", err, prepared)
	}
}
