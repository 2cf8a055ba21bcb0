package push

import "testing"

func TestEpochsOfOneInstantDiffer(t *testing.T) {
	seen := map[string]bool{}
	for range 1000 {
		e := NewEpoch()
		if seen[e] || len(e) != EpochLen {
			t.Fatalf("epoch %q is repeated or malformed", e)
		}
		seen[e] = true
	}
}
