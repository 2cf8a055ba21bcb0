//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

// firewall makes a host reject connections to a port, and returns the function that opens the port again.
func (j *joined) firewall(host, port string) (open func()) {
	j.lan.IP("netns", "exec", host, "nft", "add table ip closed; add chain ip closed in { type filter hook input priority 0; }; "+
		"add rule ip closed in tcp dport "+port+" reject with icmp type admin-prohibited")
	return func() { j.lan.IP("netns", "exec", host, "nft", "delete table ip closed") }
}

// says waits until the output of a pushctl command contains a text.
func (j *joined) says(text string, args ...string) {
	j.t.Helper()
	var out string
	testwait.For(testlan.Patience).Every(200*time.Millisecond).Until(j.t, fmt.Sprintf("pushctl %v says %q", args, text), func() bool {
		out, _ = j.try("", args...)
		return strings.Contains(out, text)
	}, func() string { return out })
}

// TestOneHostGrowsToThree adds two hosts under the checker, at first with closed ports. One then changes its address.
func TestOneHostGrowsToThree(t *testing.T) { growToThree(t, false) }

func growToThree(t *testing.T, thenLoseAll bool) {
	var j *joined
	start := func(flags []string) *fleet {
		j = newJoined(t, flags)
		j.nodes = []*node{j.setUp("n1", "init")}
		testlan.Eventually(t, "one host stores messages", func() bool { return stores(t, j.nodes[0], "with-one") })
		return j.fleet
	}
	underTrafficOf(t, false, start, func(c *crowd, p *publisher) {
		token := j.invite()
		open := j.firewall("n1", "7411")
		j.refused(j.lan.Addr("n1")+":7411", "n2", "join", token, "--name", "n2", "--root", t.TempDir())
		open()
		second := j.setUp("n2", "join", token)
		(&fleet{t: t, nodes: []*node{j.nodes[0], second}}).linked()
		testlan.Eventually(t, "two hosts store messages", func() bool { return stores(t, second, "with-two") })
		j.do("n2", "join", token, "--root", second.state)

		open = j.firewall("n3", "7406")
		third := j.setUp("n3", "join", j.invite())
		j.says(j.lan.Addr("n3")+":7406", "status")
		testlan.Eventually(t, "the single store still works", func() bool { return stores(t, third, "with-three") })
		open()
		j.voters()
		for _, data := range []string{"with-one", "with-two", "with-three"} {
			j.says(data, "--node", third.socket, "inbox", "erin")
		}

		j.refused("another host", "n3", "readdress", j.lan.Addr("n2"), "--root", third.state)
		third.proc.Term(t)
		j.powerOff(third)
		elsewhere := *j
		elsewhere.config = "n3" // the operator's context must learn the address from the keepers
		elsewhere.do("n4", "readdress", j.lan.Addr("n4"), "--root", third.state)
		j.boot(third, "n4")
		j.says("with-one", "--node", "n3", "inbox", "erin")
		testlan.Eventually(t, "the context follows", func() bool {
			_, _ = j.try("", "status")
			return strings.Contains(third.read(j.home+"/pushctl/config.toml"), j.lan.Addr("n4"))
		})
		j.voters()
		contexts := j.home + "/pushctl/config.toml"
		j.file(contexts, strings.Replace(third.read(contexts), j.lan.Addr("n4"), j.lan.Addr("n3"), 1))
		testlan.Eventually(t, "the context follows again", func() bool {
			out, _ := j.try("", "status", "-o", "json")
			followed := strings.Contains(third.read(contexts), j.lan.Addr("n4"))
			if followed && strings.Contains(out, "keeper at "+j.lan.Addr("n3")) {
				t.Errorf("status misses the keeper at its old address:\n%s", out)
			}
			return followed
		})
		c.whole(t)
		if thenLoseAll {
			j.disaster(c, p, second, third)
		}
	})
}
