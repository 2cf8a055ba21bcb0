//go:build e2e

package e2e

import (
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// A poll that was open during an upgrade continues without a gap, unless another client of its user was left behind.
// That client has missed the group's message, and the node cannot tell the two apart.
func TestPollContinuesAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	p, ca, addr := startTLS(t, "--knob", "tls.own_records=off") // so TLS connections are not handed over
	line(t, readByGo(t, ca, "1.2", "https://"+addr+"/connect?user=two&resume=1&subscribe=room"), `{"type":"hello"`)
	polls, positions := map[string]*client{}, map[string]string{}
	for _, user := range []string{"one", "two"} {
		polls[user] = dial(t, p, "poll=60&subscribe=room&user="+user).opened()
		positions[user] = regexp.MustCompile(`"pos":"([^"]+)"`).FindStringSubmatch(polls[user].next(`"hello"`))[1]
	}
	p.upgradeAndWait()
	if _, err := p.API.Send(t.Context(), pushdapi.Send{Group: "room", Data: []byte(`"news"`)}); err != nil {
		t.Fatal(err)
	}
	for user, wantGap := range map[string]bool{"one": false, "two": true} {
		first, err := io.ReadAll(polls[user].body)
		if err != nil || !strings.Contains(string(first), `"news"`) {
			t.Fatalf("user %s: the first poll has %s, %v", user, first, err)
		}
		for _, found := range regexp.MustCompile(`"pos":"([^"]+)"`).FindAllSubmatch(first, -1) {
			positions[user] = string(found[1])
		}
		second, err := io.ReadAll(dial(t, p, "poll=1&subscribe=room&user="+user+"&last="+positions[user]).opened().body)
		if err != nil || strings.Contains(string(second), `"gap"`) != wantGap {
			t.Errorf("user %s: the second poll has %s, %v; want a gap: %t", user, second, err, wantGap)
		}
	}
}
