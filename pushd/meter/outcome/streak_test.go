package outcome

import (
	"testing"
	"time"
)

func TestStreakEndsWithASuccessOrWithTime(t *testing.T) {
	var m Meter
	f := func(now time.Duration, want int, refused ...Client) {
		t.Helper()
		for _, c := range refused {
			m.Refused("subscribe", "shop", "signature", c)
		}
		if got := m.Sample(now)[0].Streak; len(got) != want {
			t.Errorf("got %v, want %d users", got, want)
		}
	}
	f(0, 0, Client{}) // a scanner
	f(0, 1, Client{User: "1", Anonymous: true}, Client{User: "2", Anonymous: true})
	f(streakAge/2, 2, Client{User: "ann"}, Client{User: "ann"})
	f(streakAge, 1, Client{User: "bob"})
	m.Succeeded("subscribe", "shop")
	f(streakAge, 0)
}
