package cleaner

import (
	"testing"
	"time"
)

func TestPassComesBeforeTheWarning(t *testing.T) {
	f := func(usedMiB, surplusMiB int64, sinceLast time.Duration, due, warns bool) {
		t.Helper()
		s := space{usedMiB << 20, 4096 << 20}
		if s.isDue(surplusMiB<<20, sinceLast) != due || s.isThreatenedBy(surplusMiB<<20) != warns {
			t.Errorf("%d of %d MiB after %s: want due %t and a warning %t", surplusMiB, usedMiB, sinceLast, due, warns)
		}
	}
	f(10, 0, time.Hour, false, false)
	f(10, 1, time.Second, false, false)
	f(10, 1, time.Minute, true, false)
	f(2000, 400, time.Hour, false, false)
	f(2000, 500, 0, true, false)
	f(2000, 1100, 0, true, true)
	f(4096, 128, 0, true, false)
	f(3900, 300, 0, true, true)
}

func TestPassHurriesOnceTheNextIsDue(t *testing.T) {
	full := space{4096 << 20, 4096 << 20}
	if early, late := full.blockInterval(127<<20), full.blockInterval(128<<20); early == 0 || late != 0 {
		t.Errorf("a block takes %s, and %s once the next pass is due", early, late)
	}
}
