package knob

import (
	"strings"
	"testing"
)

func TestProposedNumberNamesWhatFollowsIt(t *testing.T) {
	r := NewRegistry()
	r.Int(Spec{Name: "conns.max"}, 1, 1, 1000)
	r.Int(Spec{Name: "queue.messages_max"}, 1, 1, 1000)
	for text, want := range map[string]string{"100,queue.messages_max=5": "semicolons", "100 # small": `a comment or a stray blank in "100 # small"`} {
		_, err := r.Apply(Txn{Set: map[string]string{"conns.max": text}, Proposed: true})
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "conns.max") {
			t.Errorf("%q: got %v, want the knob and %q", text, err, want)
		}
	}
}
