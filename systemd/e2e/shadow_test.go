//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// TestExperimentsOnAJoinedShadow follows docs/guides/experiments.md on two hosts.
func TestExperimentsOnAJoinedShadow(t *testing.T) {
	t.Parallel()
	gw, lab := install(t), install(t)
	if out, err := sh(`ip link add lan netns "$1" type veth peer name lan netns "$2"`, gw.leader, lab.leader); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for i, m := range []*machine{gw, lab} {
		m.run(fmt.Sprintf("ip address add 10.0.0.%d/24 dev lan; ip link set lan up", i+1))
	}
	gw.run("hostname gw-1; pushctl init")
	lab.says("pushctl join "+strings.TrimSpace(gw.run("pushctl invite --shadow 2>/dev/null"))+" --name lab-1", "is a shadow")
	if watchdog := lab.show("pushd", "WatchdogUSec"); watchdog == "0" || watchdog == "infinity" {
		t.Fatal("the shadow's unit has no watchdog")
	}
	gw.works("pushctl knob set conns.max 6")
	gw.works("pushctl stats --node lab-1")
	gw.run(`token=$(pushctl token --sub u-0 --key ~/.config/pushctl/fleet/client-tokens.key)
		systemd-run pushctl listen --addr ws://127.0.0.1:7400 --token $token
		systemd-run pushctl --node /run/pushd/admin.sock bench msggen --test-fleet --users 1 --rate 50/s`)
	gw.works("pushctl top --by out | grep u-0")

	const nodes = " --from gw-1 --to lab-1 --sample 100% --report none"
	gw.says("pushctl tee capacity"+nodes+" --start 6x --max 12x --step 200ms --goal 'latency.p99 < 1h' --no-probe", "The limit is the knob conns.max, which allows 6 connections")

	// The experiment is interrupted once it has some windows.
	experiment := `mkfifo out; pushctl tee run` + nodes + ` -o ndjson --set queue.messages_max=64 >out & exec <out
			while read -r line; do if grep -q '"stage":"a[ab]".*"seconds":[5-9]' <<<$line; then kill $!; break; fi; done; tail -n 1; wait $! || echo status $?`
	gw.says(experiment, `"method":"queues_only"`, `"reason":"interrupted"`, `"name":"queue.messages_max","before":"1024","value":"1024"`, "status 3")
	if restarts := lab.show("pushd", "NRestarts"); restarts != "0" {
		t.Errorf("the shadow restarted %s times", restarts)
	}
}
