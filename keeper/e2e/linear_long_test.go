//go:build e2e && long

package e2e

import (
	"cmp"
	"os"
	"testing"
)

func TestLinearizableForMinutes(t *testing.T) {
	t.Setenv("E2E_NEMESIS", cmp.Or(os.Getenv("E2E_NEMESIS"), "3m"))
	TestLinearizable(t)
}
