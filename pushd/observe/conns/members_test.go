//go:build integration

package conns_test

import (
	"bufio"
	"fmt"
	"net/http"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// A back end puts users into a group and sees who is there, over all loops.
func TestMembersOfAllLoops(t *testing.T) {
	n := testnode.Start(t, nil)
	connect := func(user string) {
		t.Helper()
		resp, err := http.Get("http://" + n.Client() + "/connect?user=" + user)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { resp.Body.Close() })
		if _, err := bufio.NewReader(resp.Body).ReadString('\n'); err != nil { // hello
			t.Fatal(err)
		}
	}
	const users, each = 5, 6
	for i := range users * each {
		if i == users*each/2 {
			for u := range users {
				if m, err := n.API.AddMember(t.Context(), "g/1", fmt.Sprint(u)); err != nil || m.Connections+m.Unanswered != each/2 {
					t.Errorf("user %d: %+v, %v; want %d connections", u, m, err, each/2)
				}
			}
		}
		connect(fmt.Sprint(i % users))
	}
	m, err := n.API.Members(t.Context(), "g/1", "0", 2)
	if err != nil || m.Count != users || m.Connections != users*each || !m.More || len(m.Members) != 2 || m.Members[0] != (pushdapi.Member{User: "1", Connections: each}) {
		t.Errorf("in the group are %+v, %v", m, err)
	}
	if _, err := n.API.RemoveMember(t.Context(), "g/1", "1"); err != nil {
		t.Error(err)
	}
	if m, err := n.API.Members(t.Context(), "g/1", "", 0); err != nil || m.Count != users-1 {
		t.Errorf("after one was taken out: %+v, %v", m, err)
	}
}
