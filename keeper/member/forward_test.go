//go:build integration

package member_test

import (
	"net/http"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
)

// The requests follow each other so closely that the connection to the former leader never idles out.
func TestBusyFollowerForwardsToTheNewLeader(t *testing.T) {
	t.Parallel()
	k := testkeeper.Start(t, 3, nil)
	c := k.Client()
	defer c.Close()
	old := k.Leader()
	next, follower := (old+1)%3, (old+2)%3
	forwards := func() bool {
		status, _ := k.Get(t, follower, "/v1/limits")
		return status == http.StatusOK
	}
	eventually(t, "the follower forwards", forwards)
	eventually(t, "another member leads", func() bool { return k.Leader() == next || c.Transfer(t.Context(), k.Configs[next].Store.ID) == nil })
	eventually(t, "the follower forwards again", forwards)
}
