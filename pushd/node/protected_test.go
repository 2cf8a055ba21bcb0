//go:build integration

package node_test

import (
	"net/http"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestNewPusherApplicationClosesAnonymousClients(t *testing.T) {
	t.Parallel()
	c := startConfigured(t, func(*testnode.Config) {})
	for _, query := range []string{"user=shop:7", "user=eve&group=shop:private-a", "user=ann&group=shop:news"} {
		response, err := http.Get("http://" + c.Client() + "/connect?" + query)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
	}
	c.set("pusher", "[shop]\nid = '1'\nkey = 'k'\nsecrets = ['7ad3773142a6692b25b8']")
	c.Eventually("only the public subscriber is left", func(s *pushdapi.Stats) bool { return s.Users == 1 && s.Groups == 1 })
	if got := c.status("user=shop:7"); got != http.StatusForbidden {
		t.Errorf("a new connection gets status %d", got)
	}
}
