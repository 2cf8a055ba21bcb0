package provision

import "testing"

func TestAuthorityLimitsChanges(t *testing.T) {
	f := func(a Authority, own, want int) {
		t.Helper()
		if got := permit(a, 100, own); got != want {
			t.Errorf("authority %d with %d: %d, want %d", a, own, got, want)
		}
	}
	f(MaySet, 10, 10)
	f(MayRaise, 10, 100)
	f(MayRaise, 200, 200)
	f(MayNotChange, 200, 100)
}

func TestCheckVersion(t *testing.T) {
	for version, good := range map[string]bool{"1.4.1": false, "2.9.10": false, "2.10.29": false, "2.11.0": true, "2.15.3-beta": true, "3.0.0": true} {
		if err := checkVersion(version); (err == nil) != good {
			t.Errorf("%s: %v", version, err)
		}
	}
}
