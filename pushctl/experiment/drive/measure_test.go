package drive

import (
	"slices"
	"testing"
)

func TestStampKeepsTheSizeOfRedactedData(t *testing.T) {
	f := func(data, want string) {
		t.Helper()
		if got := string(appendStamped(nil, []byte(data), swarmKey, 7)); got != want {
			t.Errorf("%s: got %s, want %s", data, got, want)
		}
	}
	f(`"xxxxxxxxxxxxxxx"`, `{"t":7,"d":"xxx"}`)
	f(`"xx"`, `{"t":7,"d":""}`)
	f(`[1]`, `{"t":7,"d":[1]}`)
}

func TestCopiesFillPausesAndKeepBursts(t *testing.T) {
	var s spreader
	for _, ms := range []int64{0, 10, 10, 1000} {
		s.add(nil, ms*1e6, 2)
	}
	var got []int64
	for _, c := range s.waiting {
		for ; c.sent < c.total; c.sent++ {
			got = append(got, c.nextDue()/1e6)
		}
	}
	if want := []int64{50, 100, 105, 110, 110, 110, 1050, 1100}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
