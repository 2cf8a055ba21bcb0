package nodes

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func TestOldNodeIsListedUntilItUpgradesOrStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t)
		hello := func(id, version string) *keeperapi.Bye {
			return b.greet(keeperapi.Hello{Join: keeperapi.Join{ID: id, Epoch: "e", Version: version}}).hear().Bye
		}
		listed := func(want string) {
			t.Helper()
			if got := fmt.Sprint(b.sessions.TooOld()); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		for _, id := range []string{"gw-2", "gw-1"} {
			if bye := hello(id, "0.8.0"); bye == nil || bye.Code != keeperapi.CodeVersion {
				t.Fatalf("%s got %+v", id, bye)
			}
		}
		listed("[{gw-1 0.8.0} {gw-2 0.8.0}]")
		if bye := hello("gw-1", "0.9.0"); bye != nil {
			t.Fatalf("got %+v", bye)
		}
		listed("[{gw-2 0.8.0}]")
		<-time.After(tooOldFor + time.Second)
		listed("[]")
	})
}
