//go:build integration

package probe

import (
	"os"
	"testing"
)

func TestLookAtThisHost(t *testing.T) {
	h := Look(t.Context())
	if h.Kernel == "" || h.Arch == "" {
		t.Errorf("%+v", h)
	}
	if os.Geteuid() != 0 {
		t.Skip("what works is only known to root")
	}
	allowed(t)
	if h.Breakpoints != nil || h.Ring != nil || h.GoLocks != nil || h.Net != nil || h.Cost.Push <= 0 || h.Cost.Return <= 0 {
		t.Errorf("%+v", h)
	}
}
