//go:build integration

package pusher_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestOutcomesOfBothProtocolsAreCounted(t *testing.T) {
	r := start(t, shop, nil)
	for _, path := range []string{"/wp-login.php", "/connect"} { // a scanner, and a client without a user
		response, err := http.Get("http://" + r.Client() + path)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
	}
	r.connect().join("public").subscribe(fields{"channel": "private-a"})
	r.native("user=eve&subscribe=news&subscribe=shop:private-a")
	r.Eventually("each request is counted once", func(s *pushdapi.Stats) bool {
		got := ""
		for _, o := range s.Outcomes {
			got += fmt.Sprintf("%s(%s) %d/%d ", o.Request, o.App, o.RefusedTotal, o.Total)
		}
		return strings.HasPrefix(got, "connect() 1/2 connect(shop) 0/1 invalid() 1/1 subscribe() 1/2 subscribe(shop) 1/2 ")
	})
}
