package e2e

import (
	"regexp"
	"testing"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// upgradeKeepsGroupLog resumes a group after an upgrade, from a position and with a message from before it.
func upgradeKeepsGroupLog(t *testing.T, b *builds) {
	b.install()
	p := serving(t, launchAt(t, b.installed))
	publish := func(data string) {
		if _, err := p.API.Send(t.Context(), pushdapi.Send{Group: "room", Data: []byte(data)}); err != nil {
			t.Fatal(err)
		}
	}
	stays := dial(t, p, "user=a&subscribe=room").opened()
	start := regexp.MustCompile(`"gpos":"(\w+)"`).FindStringSubmatch(stays.next(`"position"`))[1]
	publish(`"before"`)
	b.install()
	if _, err := p.upgrade(); err != nil {
		t.Fatal(err)
	}
	publish(`"after"`)
	back := dial(t, p, "user=b&subscribe=room@"+start).opened()
	for _, data := range []string{`"before"`, `"after"`} {
		if got, want := back.next(data), stays.next(data); got != want {
			t.Errorf("the client that resumes gets %s, and the client that stays %s", got, want)
		}
	}
}
