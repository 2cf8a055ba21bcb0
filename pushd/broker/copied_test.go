package broker_test

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
)

func TestRetryOfACopiedMessage(t *testing.T) {
	for name, c := range map[string]struct {
		safe                 time.Duration
		inherited, duplicate bool
	}{
		"no member can lack it":                 {safe: time.Hour, duplicate: true},
		"an earlier member may lack it":         {},
		"the members are older than an upgrade": {safe: time.Hour, inherited: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := withGroupBob(t)
			if c.inherited {
				idx, _ := r.Router.GroupLookup([]byte("bob"))
				r.Router.GroupInherited(idx)
			}
			r.Router.Logs.Copied("bob", parse(t, toGroupBob).AppendTail(nil, nil), reactor.MS(r.Clock()), c.safe)
			expectDuplicate(t, r, toGroupBob, c.duplicate)
			expectDuplicate(t, r, toUserBob, false)
		})
	}
}
