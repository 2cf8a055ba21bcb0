package build

import (
	"errors"
	"testing"
)

func TestCheck(t *testing.T) {
	f := func(version string, refused bool) {
		t.Helper()
		if err := Check("pushd", version); errors.Is(err, ErrTooOld) != refused {
			t.Errorf("%q: got %v", version, err)
		}
	}
	f("0.1.0", true)
	f("0.7.0-dev 10fe4d2c0000", true)
	f("v0.7.3-4-gabcdef", true)
	f("0.8.0", true)
	f("0.9.0-dev", false)
	f("v0.9.0", false)
	f("0.10.0", false)
	f("1.0.0", false)
	f(Version, false)
	f("nightly", false)
	f("", false)
}
