package selfprobe

import (
	"crypto/rand"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
)

func TestGrantsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var grants Grants
		g := pushdapi.CheckGrant{Secret: rand.Text()}
		f := func(when string, want bool) {
			t.Helper()
			_, err := grants.Verifier(auth.Certificates{}).Verify(g.Token("a"), 0)
			if (err == nil) != want {
				t.Errorf("%s: error %v, want accepted = %v", when, err, want)
			}
		}
		if grants.Add("short") == nil {
			t.Error("a short secret was accepted")
		}
		f("before the grant", false)
		grants.Add(g.Secret)
		f("after the grant", true)
		<-time.After(pushdapi.CheckLifetime)
		f("after its lifetime", false)
		grants.Add(g.Secret)
		for range grantsMax {
			grants.Add(rand.Text())
		}
		f("after too many others", false)
	})
}
