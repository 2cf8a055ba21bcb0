package keeperapi

import (
	"testing"
	"time"
)

func TestEventAgeOfAToken(t *testing.T) {
	f := func(role Role, ms int64, want time.Duration) {
		t.Helper()
		r := Rights{EventAgeMS: ms}
		if err := r.Check(role); (err != nil) != (want == 0) || err == nil && r.EventAge() != want {
			t.Errorf("%s with %d ms: got %v and %v, want %v", role, ms, r.EventAge(), err, want)
		}
	}
	f(RolePublish, 0, EventAgeDefault)
	f(RoleOperate, 10_000, 10*time.Second)
	f(RoleRead, 10_000, 0)
	f(RolePublish, 999, 0)
	f(RolePublish, -1000, 0)
	f(RolePublish, 1<<62, 0)
}
