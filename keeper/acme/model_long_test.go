//go:build long

package acme

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

func TestReconcilerModelWithManySeeds(t *testing.T) {
	testsize.Set(t, seeds, 1000)
	TestReconcilerModel(t)
}
