//go:build integration

// Package smoke tests the main job of the built programs on three nodes. It needs only Go, and no root.
package smoke

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testmachine"
	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
)

// fleet has three nodes with a store replica each. The first node runs the keeper.
type fleet struct {
	t     *testing.T
	bin   string
	nodes []*testprogram.Node
}

func TestThreeNodes(t *testing.T) {
	f := startFleet(t)
	f.publishAndResume()
	f.storeForOfflineUser()
	f.countConnections()
	f.setKnob()
	f.mirrorTraffic()
}

// programs returns the folder that BIN names, or builds the programs.
func programs(t *testing.T) string {
	if bin := os.Getenv("BIN"); bin != "" {
		return bin
	}
	bin := t.TempDir()
	out, err := exec.Command("go", "build", "-trimpath", "-o", bin, "..", "../../pushctl").CombinedOutput()
	if err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	return bin
}

func startFleet(t *testing.T) *fleet {
	f := &fleet{t: t, bin: programs(t)}
	keeper := testmachine.Address(t)
	for i := range 3 {
		flags := []string{"--node-name", fmt.Sprint("gw-", i+1), "--inbox", "3", "--fleet", testmachine.Address(t), "--fleet-replica", testmachine.Address(t)}
		if i == 0 {
			flags = append(flags, "--keeper-api", keeper, "--keeper-raft", "127.0.0.1:0")
		} else {
			flags = append(flags, "--keeper", keeper)
		}
		f.nodes = append(f.nodes, testprogram.Launch(t, f.bin, "", flags...))
	}
	for _, n := range f.nodes {
		n.WaitReady()
		n.Store(`"user":"nobody"`, "ready", "0")
	}
	return f
}

func (f *fleet) pushctl(n *testprogram.Node, args ...string) string {
	f.t.Helper()
	out, err := n.Ctl(f.bin, args...)
	if err != nil {
		f.t.Fatal(err)
	}
	return out
}

// publish sends a message through the first node.
func (f *fleet) publish(kind, name, id string) string {
	f.t.Helper()
	return f.nodes[0].Call("POST", "/v1/send", fmt.Sprintf(`{%q:%q,"id":%q,"data":1}`, kind, name, id))
}

// expect checks that the client receives exactly these messages and no gap, and returns the last position.
func (f *fleet) expect(c *testprogram.Client, ids ...string) string {
	f.t.Helper()
	last := c.Until(`"id":"` + ids[len(ids)-1] + `"`)
	if want := strings.Join(ids, " "); c.IDs() != want {
		f.t.Fatalf("the client received %q, want %q", c.Frames, want)
	}
	return testprogram.ParseFrame(last).Pos
}

func (f *fleet) publishAndResume() {
	var members []*testprogram.Client
	for i, n := range f.nodes {
		members = append(members, n.Dial(fmt.Sprint("group=news&user=member-", i)))
	}
	f.publish("group", "news", "headline")
	for _, c := range members {
		f.expect(c, "headline")
		c.Close()
	}

	alice := f.nodes[1].Dial("user=alice")
	f.publish("user", "alice", "seen")
	position := f.expect(alice, "seen")
	alice.Close()
	f.publish("user", "alice", "missed-1")
	f.publish("user", "alice", "missed-2")
	alice = f.nodes[2].Dial("user=alice&last=" + position)
	f.expect(alice, "missed-1", "missed-2")
	alice.Close()
}

func (f *fleet) storeForOfflineUser() {
	f.nodes[0].Store(`"user":"bob"`, "stored-1", "1")
	f.nodes[1].Store(`"user":"bob"`, "stored-2", "2")
	bob := f.nodes[2].Dial("user=bob")
	f.expect(bob, "stored-1", "stored-2")
	bob.Close()
}

func (f *fleet) waitForConnections(n *testprogram.Node, want int) {
	f.t.Helper()
	n.Eventually(fmt.Sprint("pushctl stats shows ", want, " connections"), func() bool {
		var stats struct{ Connections struct{ Total int } }
		if err := json.Unmarshal([]byte(f.pushctl(n, "stats", "-o", "json")), &stats); err != nil {
			f.t.Fatal(err)
		}
		return stats.Connections.Total == want
	})
}

func (f *fleet) countConnections() {
	n := f.nodes[2]
	f.waitForConnections(n, 0)
	n.Dial("user=carol")
	n.Dial("user=dave")
	f.waitForConnections(n, 2)
}

func (f *fleet) setKnob() {
	f.pushctl(f.nodes[0], "knob", "set", "queue.messages_max", "777", "--why", "test")
	for _, n := range f.nodes {
		n.Eventually("the node applies the knob", func() bool {
			return strings.Contains(f.pushctl(n, "knob", "get", "queue.messages_max", "--local"), "777")
		})
	}
}

func (f *fleet) mirrorTraffic() {
	shadow := testprogram.Launch(f.t, f.bin, "", "--shadow", "--node-name", "shadow", "--keeper", "off")
	shadow.WaitReady()
	source := f.nodes[1]
	source.Dial("user=erin")
	// The load of other tests must not stop the tee.
	tee := source.Command(f.t.Context(), f.bin, "tee", "start", "--from", source.AdminSocket(), "--to", shadow.AdminSocket(),
		"--sample", "100%", "--redact", "off", "--allow", "cpu", "--allow", "p99", "--allow", "driver")
	tee.Stderr = f.t.Output()
	if err := tee.Start(); err != nil {
		f.t.Fatal(err)
	}
	defer func() {
		tee.Process.Signal(os.Interrupt)
		tee.Wait()
	}()
	f.waitForConnections(shadow, 1)
	observer := shadow.Dial("user=erin&tee=1")
	f.nodes[0].Call("POST", "/v1/send", `{"user":"erin","data":"mirrored"}`)
	observer.Until(`"data":"mirrored"`)
}
