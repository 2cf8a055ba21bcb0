//go:build integration

package node_test

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestAwaitKeepersReturnsWhenTheyHaveAnswered(t *testing.T) {
	t.Parallel()
	inside := testnode.Start(t, testnode.Embedded)
	if err := inside.AwaitKeepers(t.Context()); err != nil || !inside.Stats().Follow.Connected {
		t.Errorf("await: %v, %+v", err, inside.Stats().Follow)
	}
	alone := testnode.Start(t, nil)
	if err := alone.AwaitKeepers(t.Context()); err != nil {
		t.Error(err)
	}
}
