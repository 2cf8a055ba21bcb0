//go:build integration && long

package node_test

import "testing"

// The integration tier runs these tests at a reduced size, because of the race detector. "make long" sets FULL.
func TestAtFullSize(t *testing.T) {
	t.Run("long lists", TestLongListsFromTheKeepers)
	t.Run("moving", TestMovingIsExact)
	t.Run("losses", TestEveryLossIsReported)
	t.Run("polls", TestPollsMissNothing)
}
