package changes

import (
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestWatcher(t *testing.T) {
	linked := func(owned int, links ...pushdapi.Link) pushdapi.Stats {
		return pushdapi.Stats{Links: links, Partitions: &pushdapi.Partitions{Total: 90, Owned: owned}}
	}
	b, c := pushdapi.Link{Node: "b"}, pushdapi.Link{Node: "c"}
	silent := pushdapi.Link{Node: "c", Silent: true}
	led := func(leader string) pushdapi.Stats {
		return pushdapi.Stats{Inbox: &pushdapi.Inbox{State: &pushdapi.StoreState{Leader: leader}}}
	}
	var w *Watcher
	now := time.Unix(0, 0)
	f := func(s pushdapi.Stats, seconds int, want string) { // the same sample for some seconds
		t.Helper()
		var got []string
		for range seconds {
			now = now.Add(time.Second)
			s.Node, s.At = "a", now
			for _, e := range w.Observe(&s) {
				got = append(got, e.String())
			}
		}
		if text := strings.Join(got, "|"); text != want {
			t.Errorf("got %q, want %q", text, want)
		}
	}

	w = New("a") // joining a fleet is no outage and no move
	f(pushdapi.Stats{}, 1, "")
	f(linked(45, b, silent), 3, "")
	f(linked(30, b, c), 3, "")
	f(linked(45, b, silent), 22, "the link to c is down|partitions moved away from c, a owns 45, previously 30")
	f(linked(30, b, pushdapi.Link{Node: "c", Lost: 345}), 2, "the link to c is up again, down for 22 s; 345 records lost|partitions moved to c, a owns 30, previously 45")
	f(linked(45, b), 2, "partitions moved away from c, a owns 45, previously 30") // c stops gracefully
	f(pushdapi.Stats{}, 2, "partitions moved away from b, a owns all, previously 45")

	w = New("a") // a link that never comes up
	f(linked(90, silent), 10, "")
	f(linked(90, silent), 10, "the link to c is down")

	w = New("a")
	f(led("b"), 2, "")
	f(pushdapi.Stats{Inbox: &pushdapi.Inbox{}}, 4, "no leader of the store is known")
	f(led("c"), 2, "c now leads the store, previously b; no leader for 4 s")
	f(pushdapi.Stats{TLS: &pushdapi.TLS{Expires: time.Unix(0, 0)}}, 1, "")
	f(pushdapi.Stats{TLS: &pushdapi.TLS{Expires: time.Unix(60, 0)}}, 2, "loaded a new certificate for --tls-cert, valid until 1970-01-01 00:01 UTC")
}
