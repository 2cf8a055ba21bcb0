//go:build e2e

package e2e

import (
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// A poll that was open during an upgrade continues without a gap. Another client of its user, which the upgrade has
// left behind, gets the group's message when it returns.
func TestPollContinuesAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	p, ca, addr := startTLS(t, "--knob", "tls.own_records=off") // so TLS connections are not handed over
	position := regexp.MustCompile(`"pos":"([^"]+)"`)
	left := position.FindStringSubmatch(line(t, readByGo(t, ca, "1.2", "https://"+addr+"/connect?user=two&resume=1&subscribe=room"), `{"type":"hello"`))[1]
	polls, positions := map[string]*client{}, map[string]string{}
	for _, user := range []string{"one", "two"} {
		polls[user] = dial(t, p, "poll=60&subscribe=room&user="+user).opened()
		positions[user] = position.FindStringSubmatch(polls[user].next(`"hello"`))[1]
	}
	p.upgradeAndWait()
	if _, err := p.API.Send(t.Context(), pushdapi.Send{Group: "room", Data: []byte(`"news"`)}); err != nil {
		t.Fatal(err)
	}
	for user := range polls {
		first, err := io.ReadAll(polls[user].body)
		if err != nil || !strings.Contains(string(first), `"news"`) {
			t.Fatalf("user %s: the first poll has %s, %v", user, first, err)
		}
		for _, found := range position.FindAllSubmatch(first, -1) {
			positions[user] = string(found[1])
		}
		second, err := io.ReadAll(dial(t, p, "poll=1&subscribe=room&user="+user+"&last="+positions[user]).opened().body)
		if err != nil || strings.Contains(string(second), `"gap"`) {
			t.Errorf("user %s: the second poll has %s, %v", user, second, err)
		}
	}
	back, err := io.ReadAll(dial(t, p, "poll=1&subscribe=room&user=two&last="+left).opened().body)
	if err != nil || !strings.Contains(string(back), `"news"`) || strings.Contains(string(back), `"gap"`) {
		t.Errorf("the client that was left behind gets %s, %v", back, err)
	}
}
