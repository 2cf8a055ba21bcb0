package diagnose

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/why"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

func TestWhyCountsStoredMessages(t *testing.T) {
	serve := func(suffix, body string) *pushdapi.Client {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !strings.HasSuffix(r.URL.Path, suffix) {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			fmt.Fprint(w, body)
		}))
		t.Cleanup(s.Close)
		return pushdapi.New(s.URL, pushdapi.Options{})
	}
	f := func(reached int, want int64, kind why.Kind) {
		t.Helper()
		node := serve("/watch", fmt.Sprintf(`{"store":{"position":%d}}`, reached))
		w := &whying{nodes: []*pushdapi.Client{node, serve("/messages", `{"count":5,"messages":[{"seq":11},{"seq":12}]}`)}}
		seen := &pushdapi.Watched{Store: &pushdapi.WatchedStore{Position: 10, Follows: []string{"news"}}}
		got, err := w.notArrived(t.Context(), node, seen)
		if a := answerOf(seen, &probed{}, got, nil); err != nil || got != want || a.Kind != kind {
			t.Errorf("position %d: %d messages, %v: %s", reached, got, err, a.Sentence)
		}
	}
	f(10, 10, why.Fleet)
	f(11, 8, why.Fleet)
	f(15, 0, why.Healthy)
}

func TestAbsenceIsUncertainWithSilentNodes(t *testing.T) {
	found := &app.Answers[whyFound]{Vals: []whyFound{{info: &pushdapi.UserInfo{UnansweredNodes: []string{"gw-2"}}}}}
	if line := absentLines([]*whyAbsent{{User: "u"}}, 0, unseenNodes(found), nil)[0]; !strings.Contains(line, "may be on 1 node") {
		t.Error(line)
	}
}
