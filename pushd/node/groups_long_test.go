//go:build integration && long

package node_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestNodeAcceptsAMillionGroups(t *testing.T) {
	const conns, each = 8000, 125 // the test holds both ends of each connection
	n := testnode.Start(t, func(c *testnode.Config) {
		c.MachineMemory, c.Knobs["conn.groups_max"] = 4<<30, fmt.Sprint(each)
	})
	for i := range conns {
		var query strings.Builder
		fmt.Fprint(&query, "user=u", i)
		for k := range each {
			parameter := "&group=g" // a request has at most 64 of each kind
			if k%2 == 0 {
				parameter = "&subscribe=g"
			}
			fmt.Fprint(&query, parameter, i*each+k)
		}
		if r := read(t, n, query.String(), 0); r.resp.StatusCode != http.StatusOK {
			t.Fatalf("connection %d: %s", i, r.resp.Status)
		}
	}
	n.Eventually("all groups have their member", func(s *pushdapi.Stats) bool { return s.Groups == conns*each })
	got, err := n.API.Send(t.Context(), pushdapi.Send{Group: fmt.Sprint("g", conns*each-1), Data: []byte("1")})
	if err != nil || got.Delivered != 1 {
		t.Errorf("a message to the last group: %+v, %v", got, err)
	}
}
