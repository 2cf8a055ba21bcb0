package conns

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

func TestLiveViewSwitchesPanes(t *testing.T) {
	l := newLiveTest(t)
	l.m.src.pane = func(p pane, _ topQuery) (*app.View, error) {
		return app.One(p, func() []string { return []string{fmt.Sprint("pane ", p)} }), nil
	}
	for p := paneNodes; p < paneCount; p++ {
		l.keys("vky") // must not kick a connection that is out of sight
		if screen := l.m.screen(); !strings.HasPrefix(screen, fmt.Sprint("pane ", p)) || len(l.kicked) > 0 {
			t.Errorf("kicked %v:\n%s", l.kicked, screen)
		}
	}
	l.keys("v")
	if screen := l.m.screen(); !strings.Contains(screen, someRows()[0].Conn) {
		t.Error(screen)
	}
}

func TestLiveViewShowsTheBusiestWhileNoneIsSlow(t *testing.T) {
	l := newLiveTest(t)
	rows := map[string][]pushdapi.ConnRow{"out": {{User: "chatty", Out: 50}}}
	l.m.src.top = func(q pushdapi.TopQuery) (*table.TopView, error) {
		return table.Merge([]*pushdapi.Top{{By: q.By, Rows: rows[q.By]}}, q.N), nil
	}
	for _, busiest := range []bool{true, false} {
		l.do(l.m.ask())
		if screen := l.m.screen(); strings.Contains(screen, "chatty") != busiest || strings.Contains(screen, "busiest") != busiest {
			t.Error(screen)
		}
		rows["wait"] = someRows()
	}
}
