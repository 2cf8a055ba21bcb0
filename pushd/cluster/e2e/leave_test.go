//go:build e2e

package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// TestRunningHostsLeave shrinks four hosts to one without stopping anything by hand, and takes one of them back.
func TestRunningHostsLeave(t *testing.T) {
	j := startJoined(t, []string{"--knob", "inbox.bytes_max=64MB", "--knob", "drain.window=0s"})
	first, second, last := j.nodes[0], j.nodes[1], j.nodes[2]
	extra := j.setUp("n4", "join", j.invite())
	const passphrase = "/etc/pushd/backup-passphrase"
	for _, n := range []*node{second, last} {
		if n.read(n.state+passphrase) != first.read(first.state+passphrase) {
			t.Errorf("%s has a passphrase of its own", n.id)
		}
	}
	if exists(extra.state + passphrase) {
		t.Error("a host without a keeper has the passphrase")
	}
	j.config = "none" // from here on, nobody has a context
	status := func(n *node, says string) {
		t.Helper()
		var out string
		testlan.Eventually(t, "the status on "+n.id+" is healthy and says "+says, func() bool {
			var err error
			out, err = j.try(n.id, "status", "--root", n.state)
			return err == nil && strings.Contains(out, says)
		})
		t.Log(out)
	}
	status(second, "4 nodes")
	status(extra, "the fleet has no backup")

	on := func(n *node, args ...string) []string {
		return append([]string{"--keeper", n.state + "/run/keeper/keeper.sock"}, args...)
	}
	remove := func(gone, via *node, says ...string) {
		t.Helper()
		for _, text := range says {
			j.says(text, on(via, "nodes", "remove", gone.id, "--dry-run")...)
		}
		j.do("", on(via, "nodes", "remove", gone.id)...)
	}
	var heard strings.Builder
	client := exec.CommandContext(t.Context(), "curl", "-sN", "--noproxy", "*", extra.addr+"/connect?token="+j.do("", "token", "--sub", "ann", "--key", j.home+"/pushctl/fleet/client-tokens.key"))
	client.Stdout = &heard
	if err := client.Start(); err != nil {
		t.Fatal(err)
	}
	j.says("delivered", "--node", last.socket, "send", "ann", "1")
	traffic := startStoring(t, last)
	remove(extra, last, "- n4   node\n", "asks its clients to reconnect")
	remove(first, last, "- n1   node, keeper and store replica", "from 3 to 2", "no longer survive the loss of a host")
	traffic.advance("two hosts")
	j.do("", on(last, "nodes", "remove", "n1", "--token", "init@n1")...) // as after an interruption
	j.says("from 2 copies to 1", on(second, "nodes", "remove", "n2", "--dry-run")...)
	out, err := j.try("", on(second, "nodes", "remove", "n2")...) // the response races with the end of that keeper's connections
	if err != nil && !strings.Contains(out, "repeat the command on another host") {
		t.Errorf("the removal through the host's own keeper: %v\n%s", err, out)
	}
	for _, n := range []*node{extra, first, second} {
		j.stopsAsRemoved(n)
	}
	if err := client.Wait(); err != nil || !strings.Contains(heard.String(), `"drain"`) {
		t.Errorf("the client of a removed host heard %s: %v", heard.String(), err)
	}
	j.refused("was removed from its fleet", "n1", "status", "--root", first.state)
	status(last, "1 node ")
	traffic.advance("one host")
	traffic.check(last)

	j.do("n2", "join", j.do("", on(last, "invite")...), "--name", "n2", "--root", second.state)
	if kept, _ := filepath.Glob(second.state + "/var/lib/pushd/aside/replaced-*/inbox"); len(kept) != 1 {
		t.Errorf("the old replica was not kept once: %v", kept)
	}
	j.boot(second, "n2")
	status(second, "2 nodes")
}

func (j *joined) stopsAsRemoved(n *node) {
	j.t.Helper()
	for _, p := range []*testlan.Process{n.proc, j.keepers[n]} {
		testlan.Eventually(j.t, "the programs of "+n.id+" stop", func() bool {
			return p == nil || p.Logged("this host was removed", "pushctl join") && !p.Running()
		})
	}
}
