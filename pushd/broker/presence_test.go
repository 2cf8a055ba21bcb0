//go:build integration

package broker_test

import (
	"bufio"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// The members of a group that asks for it are told who comes and who goes.
func TestGroupIsToldWhoIsThere(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) { c.Presence = []string{"room:*"} })
	connect := func(query string) (next func(want string), leave func()) {
		t.Helper()
		resp, err := http.Get("http://" + n.Client() + "/connect?" + query)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { resp.Body.Close() })
		lines := bufio.NewReader(resp.Body)
		next = func(want string) {
			t.Helper()
			line, err := lines.ReadString('\n')
			if strings.Contains(line, `"position"`) {
				line, err = lines.ReadString('\n')
			}
			if err != nil || !strings.Contains(line, want) {
				t.Fatalf("%s is told %q, %v; want %s", query, line, err, want)
			}
		}
		next("hello")
		return next, func() { resp.Body.Close() }
	}
	ann, _ := connect("user=ann&group=room:1&group=news")
	ann(`{"seq":1,"type":"join","group":"room:1","user":"ann"}`)
	_, leave := connect("user=b%22ob&group=room:1&group=news")
	ann(`{"seq":2,"type":"join","group":"room:1","user":"b\"ob"}`)
	carl, _ := connect("user=carl")
	if _, err := n.API.AddMember(t.Context(), "room:1", "carl"); err != nil {
		t.Fatal(err)
	}
	ann(`{"seq":3,"type":"join","group":"room:1","user":"carl"}`)
	carl(`{"seq":1,"type":"join","group":"room:1","user":"carl"}`)
	leave()
	for listed, end := 3, time.Now().Add(time.Minute); listed == 3 && time.Now().Before(end); <-time.After(20 * time.Millisecond) {
		list, err := n.API.Members(t.Context(), "room:1", "", 10)
		if err != nil {
			t.Fatal(err)
		}
		listed = list.Count
	}
	// The API no longer lists the member, so a new client's list must not either.
	again, _ := connect("user=ann&subscribe=room:1&members=room:1")
	again(`"members":[{"user":"ann"},{"user":"carl"}]`)
	ann(`{"seq":4,"type":"leave","group":"room:1","user":"b\"ob"}`)
}
