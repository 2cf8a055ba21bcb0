package app

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app/apptest"
)

// The node gw-1 runs on this machine. known are the nodes that the named keepers list.
func TestAllNodesNeverMeansOneNodeOfAFleet(t *testing.T) {
	f := func(links int, known []string, want string) {
		t.Helper()
		serve := func(answer any) string {
			s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { apptest.Answer(w, answer) }))
			t.Cleanup(s.Close)
			return s.URL
		}
		here := pushdapi.New(serve(pushdapi.Stats{Node: "gw-1", Links: make([]pushdapi.Link, links)}), pushdapi.Options{})
		o := &Options{Env: Blank(), find: &finder{ctx: t.Context()}}
		if known != nil {
			o.find.keepers.addrs = []string{serve(nil)}
			o.find.ask.Do(func() {
				for _, id := range known {
					o.find.all = append(o.find.all, keeperapi.NodeInfo{Node: keeperapi.Node{ID: id}})
				}
			})
		}
		nodes, err := o.allNodes(t.Context(), func(context.Context) ([]*pushdapi.Client, error) { return []*pushdapi.Client{here}, nil })
		var got []string
		for _, node := range nodes {
			if node == here {
				got = append(got, "local")
			} else {
				got = append(got, NodeName(t.Context(), node))
			}
		}
		if err != nil {
			got = []string{err.Error()}
		}
		if !strings.HasPrefix(strings.Join(got, " "), want) {
			t.Errorf("%d links, keepers list %v: got %q, want %q", links, known, got, want)
		}
	}
	f(0, nil, "local")
	f(2, nil, "this machine's node is one of 3")
	f(1, []string{"gw-1", "gw-2"}, "gw-1 gw-2")
	f(0, []string{"gw-1"}, "local")
	f(0, []string{"gw-9"}, "gw-9")
}
