//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// TestStoreFollowsTheHosts goes from one host to three, to one and to three again under stored traffic. All hosts then
// lose power, and the fleet continues from one of them with every confirmed message.
func TestStoreFollowsTheHosts(t *testing.T) {
	j := newJoined(t, []string{"--knob", "inbox.bytes_max=64MB", "--knob", "drain.window=0s"})
	first := j.setUp("n1", "init")
	j.says("n1", "nodes")
	operator := *j
	operator.config = "operator" // the removal of n1 revokes the token of init
	operator.do("", "join", j.do("", "invite", "--operator", "admin"))
	j.config = operator.config

	last := j.setUpOnDisk("n2", "join", j.invite())
	second := j.setUp("n3", "join", j.invite())
	traffic := startStoring(t, last)
	j.voters()
	traffic.advance("three hosts")

	first.proc.Term(t)
	j.removes("n1", "from 3 copies to 2")
	j.powerOff(first)
	j.says("2 of 2 replicas in sync", "store")
	traffic.advance("two hosts")
	second.proc.Term(t)
	j.removes("n3", "from 2 copies to 1")
	j.powerOff(second)
	traffic.advance("one host")
	traffic.check(last)

	others := []*node{j.setUp("n1", "join", j.invite()), j.setUp("n4", "join", j.invite())}
	j.voters()
	traffic.advance("three hosts again")

	// One host fails first, so that the survivor is in the majority for the last messages.
	j.powerOff(others[0])
	traffic.advance("two of three hosts")
	others[1].proc.Pause()
	last.proc.Pause()
	cutPower(t, last.state)
	for _, n := range []*node{others[1], last} {
		j.powerOff(n)
	}
	traffic.stop()
	if err := last.sh("umount $0; mount -o loop $0.img $0"); err != nil {
		t.Fatal(err)
	}
	j.refused("start these programs", "n2", "recover", "--root", last.state)
	j.boot(last, "n2")
	j.says("leader_id", "--keeper", last.state+"/run/keeper/keeper.sock", "keeper", "status", "-o", "json")
	j.do("n2", "recover", "--root", last.state)
	traffic.check(last)
}

// TestStoreOutlivesItsDirectories puts a copy from the time of one host in the place of a replica, and then deletes
// two of the three replicas.
func TestStoreOutlivesItsDirectories(t *testing.T) {
	j := newJoined(t, []string{"--knob", "inbox.bytes_max=64MB", "--knob", "drain.window=0s"})
	first := j.setUp("n1", "init")
	restart := func(script string, nodes ...*node) {
		for _, n := range nodes {
			n.proc.Term(t)
		}
		for _, n := range nodes {
			if err := n.sh("cd $0/var/lib; " + script); err != nil {
				t.Fatal(err)
			}
			n.proc = testlan.Launch(t, n.id, append([]string{n.program}, n.args...)...)
		}
	}
	testlan.Eventually(t, "one host stores a message", func() bool { return stores(t, first, "first") })
	restart("cp -a pushd early", first)
	others := []*node{j.setUp("n2", "join", j.invite()), j.setUp("n3", "join", j.invite())}
	j.says("3 of 3 replicas in sync", "store")
	traffic := startStoring(t, others[0])
	traffic.advance("three hosts")

	restart("rm -r pushd/inbox; mv early/inbox pushd", first)
	testlan.Eventually(t, "n1 has filled a new replica", func() bool {
		var saved keeperapi.Peers
		started := exists(first.state + "/var/lib/pushd/inbox/together")
		err := json.Unmarshal([]byte(first.read(first.state+"/var/lib/pushd/fleet.json")), &saved)
		r, _ := saved.Record.Of("").On("n1")
		return started && err == nil && r.Filling == 0 && r.From == ""
	})
	j.says("n1 started with a copy of the store from before its growth", "--node", others[0].socket, "status", "-o", "json")
	j.says("keeps using the store", "store", "use", "n2")
	traffic.stop()
	dir := first.state + "/var/lib/pushd/inbox"
	use := []string{"store", "use", "n1", "--force", "--from", dir}
	testlan.Eventually(t, "n1 has the last message", func() bool {
		users := traffic.users()
		return exec.Command("grep", "-rqa", "--exclude-dir=$SYS", users[len(users)-1], dir+"/together").Run() == nil
	})

	restart("rm -r pushd/inbox", others...)
	j.says("pushctl "+strings.Join(use, " "), "--node", first.socket, "status", "-o", "json")
	j.do("n1", use...)
	traffic.check(others[1])
	j.says("3 of 3 replicas in sync", "store")
}

// setUpOnDisk is setUp on a file system whose power can be cut.
func (j *joined) setUpOnDisk(host string, args ...string) *node {
	j.t.Helper()
	disk := &node{state: j.home + "/disk-" + host}
	if err := os.Mkdir(disk.state, 0o700); err != nil {
		j.t.Fatal(err)
	}
	if err := disk.sh("truncate -s 600M $0.img; mkfs.ext4 -q $0.img; mount -o loop $0.img $0"); err != nil {
		j.t.Skip("no ext4 on a loop device: ", err)
	}
	j.t.Cleanup(func() { _ = unix.Unmount(disk.state, unix.MNT_DETACH) })
	j.do(host, append(args, "--name", host, "--root", disk.state)...)
	return j.bootRoot(host, disk.state)
}

func (j *joined) removes(name, effect string) {
	j.t.Helper()
	var out string
	testlan.Eventually(j.t, name+" is removed", func() bool {
		var err error
		out, err = j.try("", "nodes", "remove", name)
		if err != nil {
			j.t.Log(out)
		}
		return err == nil
	})
	if !strings.Contains(out, effect) && !strings.Contains(out, "The store is on") { // after a change of the keepers' leader
		j.t.Errorf("the removal of %s says %q, want %q", name, out, effect)
	}
}

// storing publishes one stored message after the other, each to a user of its own.
type storing struct {
	t    *testing.T
	stop func()

	mu        sync.Mutex
	confirmed []string // users
}

func startStoring(t *testing.T, n *node) *storing { return startStoringAs(t, n, "") }

// startStoringAs gives the users a prefix.
func startStoringAs(t *testing.T, n *node, prefix string) *storing {
	s, done := &storing{t: t}, make(chan struct{})
	var sending sync.WaitGroup
	sending.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-done:
				return
			case <-time.After(20 * time.Millisecond):
			}
			user := fmt.Sprint(prefix, "user-", i)
			if r, err := n.api.Send(t.Context(), pushdapi.Send{User: user, Class: "stored", Data: []byte("1")}); err == nil && r.Pending == 0 {
				s.mu.Lock()
				s.confirmed = append(s.confirmed, user)
				s.mu.Unlock()
			}
		}
	})
	s.stop = sync.OnceFunc(func() { close(done); sending.Wait() })
	t.Cleanup(s.stop)
	return s
}

func (s *storing) users() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.confirmed
}

func (s *storing) advance(with string) {
	s.t.Helper()
	before := len(s.users())
	testlan.Eventually(s.t, "messages are stored with "+with, func() bool { return len(s.users()) >= before+30 })
}

// check requires that the store has every confirmed message.
func (s *storing) check(n *node) {
	s.t.Helper()
	confirmed := s.users()
	var all *pushdapi.Inboxes
	testlan.Eventually(s.t, "the store is surveyed", func() (ok bool) {
		var err error
		all, err = n.api.Inbox(s.t.Context(), 100_000)
		return err == nil
	})
	kept := map[string]bool{}
	for _, row := range all.Top {
		kept[row.User] = true
	}
	var lost []string
	for _, user := range confirmed {
		if !kept[user] {
			lost = append(lost, user)
		}
	}
	if len(lost) > 0 {
		s.t.Errorf("%d of %d confirmed messages are lost: %s", len(lost), len(confirmed), lost)
	}
	s.t.Logf("the store has the %d confirmed messages", len(confirmed)-len(lost))
}
