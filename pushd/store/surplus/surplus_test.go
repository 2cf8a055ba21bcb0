package surplus

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// The model deletes each message at once, and drops the oldest whenever there are too many.
func TestDeletedMessagesLeaveTheirPlace(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		keep := rapid.IntRange(1, 4).Draw(t, "keep")
		var lives []Life
		for i := range rapid.IntRange(0, 30).Draw(t, "messages") {
			m := Life{Seq: uint64(i + 1), Stored: int64(i + 1)}
			if rapid.Bool().Draw(t, "deleted") {
				m.Deleted = m.Stored + rapid.Int64Range(0, 8).Draw(t, "after")
			}
			lives = append(lives, m)
		}
		var want uint64
		var queue []Life
		for _, m := range lives {
			queue = append(slices.DeleteFunc(queue, func(old Life) bool { return old.Deleted != 0 && old.Deleted < m.Stored }), m)
			if len(queue) > keep {
				want, queue = queue[0].Seq, queue[1:]
			}
		}
		rule := Rule{{Keep: int32(keep), Upto: Always}}
		if got := rule.Displaced(lives); got != want {
			t.Fatalf("displaced up to %d, want %d", got, want)
		}

		// The cleaner keeps one more message, and so leaves the evidence of a loss.
		search := NewSearch(Rule{{Keep: int32(keep + 1), Upto: Always}}, nil, nil)
		for _, m := range slices.Backward(lives) {
			search.Add("subject", Message{Seq: m.Seq}, m.Deleted != 0)
		}
		cleaned := search.Result()
		if got := rule.Displaced(slices.DeleteFunc(lives, func(m Life) bool { return cleaned.Has(m.Seq) })); got != want {
			t.Fatalf("after deleting %v: displaced up to %d, want %d", cleaned, got, want)
		}
	})
}
