package verdict

import (
	"testing"
)

func TestCappedChangeIsMarkedAsABound(t *testing.T) {
	f := func(low float64, want string) {
		t.Helper()
		e := Effect{Low: low, High: mostChange}
		if got := e.Signed(low) + ", " + e.Size(low) + ", " + e.Interval(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f(mostChange, ">+10,000 %, >10,000 %, >+10,000 %")
	f(40, "+4,000 %, 4,000 %, +4,000…>+10,000 %")
}
