package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/broker/brokertest"
)

// walked is a node whose only group has the users from one number to another.
type walked struct {
	*brokertest.Sessions
	from, to, walks int
}

func (s *walked) Members(context.Context, string) (map[string]int, error) {
	s.walks++
	users := map[string]int{}
	for i := s.from; i < s.to; i++ {
		users[fmt.Sprintf("u%04d", i)] = 1
	}
	return users, nil
}

// neighbour is a fleet with one other node. It counts the bytes of that node's last response.
type neighbour struct {
	api   *Server
	bytes int
}

func (n *neighbour) Ask(ctx context.Context, question string) (map[string][]byte, []string) {
	return map[string][]byte{"other": n.AskOne(ctx, "other", question)}, nil
}

func (n *neighbour) AskOne(ctx context.Context, _, question string) []byte {
	response := n.api.Answer(ctx, question)
	n.bytes = len(response)
	return response
}

func TestFurtherPagesOfMembersCostOnlyThePage(t *testing.T) {
	a, b := newRig(t), newRig(t)
	here, there := &walked{Sessions: a.FakeSessions, to: 3000}, &walked{Sessions: b.FakeSessions, from: 2000, to: 5000}
	other := &neighbour{api: b.api}
	a.Sessions, b.Sessions, a.api.Others = here, there, other
	page := func(after string) (m pushdapi.Members) {
		t.Helper()
		if err := json.Unmarshal(a.api.serveItself(t.Context(), http.MethodGet, "/v1/groups/g/members?n=100&after="+after), &m); err != nil {
			t.Fatal(err)
		}
		return m
	}
	listed, after := 0, ""
	for more := true; more; {
		m := page(after)
		if m.Count != 5000 || m.Connections != 6000 || after != "" && here.walks == 1 && other.bytes > 5000 {
			t.Fatalf("the page after %q counts %d users and %d connections, from a response of %d bytes", after, m.Count, m.Connections, other.bytes)
		}
		for _, member := range m.Members {
			if after = member.User; after != fmt.Sprintf("u%04d", listed) {
				t.Fatalf("member %d is %s", listed, after)
			}
			listed++
		}
		more = m.More
	}
	if listed != 5000 || here.walks > 5 || there.walks > 5 { // a slow machine may outlast a list
		t.Errorf("%d members took %d and %d walks", listed, here.walks, there.walks)
	}
	there.to++
	if m := page(""); m.Count != 5001 {
		t.Errorf("a first page counts %d members, want the present 5001", m.Count)
	}
}
