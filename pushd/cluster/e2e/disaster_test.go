//go:build e2e

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testdelivery"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// disaster loses two of three hosts, continues from the first, loses that too, and restores its backup on new hosts.
// Clients and publishers keep running, with their first credentials.
func (j *joined) disaster(c *crowd, p *publisher, others ...*node) {
	first, checkCredentials := j.nodes[0], j.issueCredentials()
	// rebuild runs a command that loads the data of an earlier time into the stopped host.
	rebuild := func(since time.Duration, args ...string) {
		c.h.rollbacks = append(c.h.rollbacks, testdelivery.Rollback{From: since, To: c.monitor.now()})
		down := c.monitor.now()
		open := j.firewall("n1", "7400") // as a load balancer does while the node is not ready
		args = append(args, "--root", first.state)
		j.refused("start these programs", "n1", args...)
		j.boot(first, "n1")
		j.says("leader_id", "--keeper", first.state+"/run/keeper/keeper.sock", "keeper", "status", "-o", "json")
		j.do("n1", args...)
		open()
		c.monitor.record(testdelivery.Failure{From: down, To: c.monitor.now(), Stopped: true, Long: true})
		c.settle(j.t, p)
		checkCredentials()
	}

	c.settle(j.t, p)
	lost := c.monitor.now()
	for _, n := range append(others, first) {
		j.powerOff(n)
	}
	rebuild(lost-stallMin, "recover")

	saved := c.monitor.now()
	j.do("n1", "backup", "--root", first.state) // the timer's command
	c.settle(j.t, p)                            // so that clients have positions beyond the backup
	j.powerOff(first)
	old := first.state + ".lost"
	if err := os.Rename(first.state, old); err != nil {
		j.t.Fatal(err)
	}
	files, _ := filepath.Glob(old + "/var/backups/pushfleet/*")
	j.config = "new"
	// The new host has another name and an empty disk. It takes over the address, which stands for a DNS name.
	first.id = "n5"
	rebuild(saved, "init", "--name", first.id, "--restore", files[0], "--passphrase-file", old+"/etc/pushd/backup-passphrase")
	j.setUp("n2", "join", j.invite(), "--name", "n6")
	j.setUp("n3", "join", j.invite(), "--name", "n7")
	j.voters()
	checkCredentials()
}

// issueCredentials returns a check that today's client token, API token and CA file work on n1.
func (j *joined) issueCredentials() (check func()) {
	client := j.do("", "token", "--sub", "erin", "--key", j.home+"/pushctl/fleet/client-tokens.key")
	backEnd := j.do("", "keeper", "tokens", "add", "shop", "--role", "publish")
	ca := j.file(j.home+"/first-ca.pem", j.do("", "trust", "ca"))
	curl := func(want string, args ...string) {
		testlan.Eventually(j.t, "the response has "+want, func() bool {
			body, _ := exec.Command("curl", append([]string{"-fs", "--noproxy", "*", "--cacert", ca}, args...)...).Output()
			return strings.Contains(string(body), want)
		})
	}
	return func() {
		curl("with-one", j.nodes[0].addr+"/connect?poll=5&token="+client)
		curl("delivered", "-H", "Authorization: Bearer "+backEnd, "https://"+j.lan.Addr("n1")+":7403/v1/send", "-d", `{"user":"bob","data":1}`)
	}
}
