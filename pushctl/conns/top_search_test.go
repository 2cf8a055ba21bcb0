package conns

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

func TestLiveSearch(t *testing.T) {
	l := newLiveTest(t)
	f := func(typed, where, status string) {
		t.Helper()
		l.keys("/", "ctrl+u", typed, "enter")
		if got := l.asked[len(l.asked)-1].Where; got != where {
			t.Errorf("/%s asks where %s, want %s", typed, got, where)
		}
		l.want(status)
	}
	f("u-44", `user + " " + conn matches "(?i)u-44"`, "search u-44")
	f(`a"b.c`, `user + " " + conn matches "(?i)a\"b\\.c"`, `search a"b.c`)
	f(`user startsWith "u"`, `user startsWith "u"`, "where user startsWith")
	f("wait>5s", "wait>5s", "where wait>5s")
	f("", "", "q quit")
}

func TestLiveHelp(t *testing.T) {
	l := newLiveTest(t)
	l.keys("?ky")
	l.want("/TEXT", "pushctl user USER", "esc back")
	l.keys("esc")
	l.want("3.1f20.2")
	if len(l.kicked) > 0 {
		t.Errorf("kicked %v from the help", l.kicked)
	}
}

func TestLiveOpensANode(t *testing.T) {
	l := newLiveTest(t)
	nodes := []*pushdapi.Stats{{Node: "gw-1"}, {Node: "gw-2", Version: "0.9.9"}}
	l.m.src.pane = func(pane, topQuery) (*app.View, error) { return app.Each(nodes, nil), nil }
	l.keys("v", "down")
	if line := l.chosenLine(); !strings.HasPrefix(line, "gw-2") {
		t.Errorf("the cursor is on %q", line)
	}
	l.keys("enter")
	l.want("pushd 0.9.9", "delivered", "esc back")
	nodes = nodes[:1]
	l.look()
	l.want("gw-2 does not respond")
	l.keys("esc")
	l.want("1 node, all connections")
}
