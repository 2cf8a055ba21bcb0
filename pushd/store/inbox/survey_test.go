package inbox

import "testing"

// A stream takes 1,000 consumers. Surveys that left theirs behind would soon keep nodes from reading it.
func TestSurveyLeavesNoConsumer(t *testing.T) {
	x := open(t, newStore(t))
	x.write("ann", "", "1")
	x.write("ann", "", "2")
	for range 20 {
		if all, err := x.Survey(t.Context(), 1); err != nil || all.Users != 1 || all.Waiting != 2 {
			t.Fatalf("%+v, %v", all, err)
		}
	}
	x.wait("only the node's own consumer is left", func() bool {
		s, err := x.js.Stream(t.Context(), streamMessages)
		return err == nil && s.CachedInfo().State.Consumers == 1
	})
}
