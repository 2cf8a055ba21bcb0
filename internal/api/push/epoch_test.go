package push

import "testing"

func TestEpochsOfOneInstantDiffer(t *testing.T) {
	seen := map[string]bool{}
	for range 1000 {
		e := NewEpoch()
		if seen[e] || len(e) != EpochLen || !SameEpoch(e+"abc123", e) || SameEpoch(e+"a", e) {
			t.Fatalf("epoch %q is repeated or malformed", e)
		}
		seen[e] = true
	}
}
