//go:build e2e && long

package e2e

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

func TestBehaviourOfOlderReleases(t *testing.T) { compareBehaviour(t, testrelease.Older()...) }

func TestOlderAndNew(t *testing.T) { mixPrograms(t, testrelease.Older()...) }
