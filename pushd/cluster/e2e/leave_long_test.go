//go:build e2e && long

package e2e

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// TestRemovalFromRelease040 uses this pushctl on a fleet that is not upgraded yet.
func TestRemovalFromRelease040(t *testing.T) {
	j := newJoined(t, nil)
	j.release = testrelease.Programs(t, testrelease.V040)
	first := j.setUp("n1", "init")
	j.do("n2", "join", j.invite(), "--name", "n2", "--root", j.home+"/n2")
	j.release = ""
	j.says(`"nodes": 1`, "status", "--root", first.state, "-o", "json")
	j.refused("earlier release", "", "nodes", "remove", "n2", "--dry-run")
	j.says("removed n2", "nodes", "remove", "n2")
}
