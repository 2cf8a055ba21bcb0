//go:build e2e

package e2e

import (
	"strings"
	"testing"
)

// The container has its own process IDs, which rules out cpu, sched and kernel locks. pushctl/e2e covers those.
func TestProbeService(t *testing.T) {
	t.Parallel()
	m := boot(t, "--capability=CAP_BPF,CAP_PERFMON", "--system-call-filter=bpf perf_event_open")
	m.run("dpkg -i /mnt/old.deb; systemctl start pushd")
	if out, err := m.try("systemd-analyze verify --man=no pushctl-probe.socket pushctl-probe@1.service"); err != nil || out != "" {
		t.Errorf("verify: %v\n%s", err, out)
	}
	const probe = "runuser -u pushd -- pushctl --node /run/pushd/admin.sock --timeout 1m probe "
	refused := func(args, want string) {
		t.Helper()
		if out, err := m.try(probe + args); err == nil || !strings.Contains(out, want) {
			t.Errorf("probe %s: %v, want an error with %q:\n%s", args, err, want, out)
		}
	}
	refused("gc", "systemctl enable --now pushctl-probe.socket")
	m.run("systemctl enable --now pushctl-probe.socket")
	m.says("stat -c '%U %G %a' /run/pushctl-probe.sock", "root pushd 660")
	refused("gc --process keeper", "keeper.service is not running")
	refused("gc -d 6m", "at most 5m")

	pid := m.show("pushd", "MainPID")
	if out, err := m.try("pushctl probe gc -d 1ms --pid " + pid); err != nil {
		t.Skipf("this host does not allow probes in a container: %s", out)
	}
	// A package upgrade replaces the file of a running process.
	m.run("cp /usr/bin/pushd /usr/bin/pushd.new; mv /usr/bin/pushd.new /usr/bin/pushd")
	for _, args := range []string{"gc", "lock --go", "net"} {
		m.says(probe+args+" -d 100ms", "pushd["+pid+"]")
	}
	m.says("grep CapEff /proc/"+pid+"/status", "0000000000000400") // only CAP_NET_BIND_SERVICE
	m.says("pushctl --timeout 1m timeline --kind probe -o json", "requested probe lock of the node for 100ms", "user pushd")
	m.logs("-t pushctl-probe", "running probe net of the node for 100ms on process "+pid)

	m.run("systemd-run --unit=caller " + probe + "gc -d 5m")
	m.logs("-t pushctl-probe", "for 5m0s")
	m.run("systemctl stop caller")
	m.works(`test -z "$(systemctl list-units --no-legend 'pushctl-probe@*')"`)

	m.run("systemd-run -p SyslogIdentifier=upgraded " + probe + "gc -d 4m")
	m.logs("-t pushctl-probe", "for 4m0s")
	m.run("systemctl reload pushd")
	m.logs("-t upgraded", "pushd["+pid+"]") // the report
	m.says(probe+"gc -d 100ms", "pushd["+m.show("pushd", "MainPID")+"]")

	m.run("systemctl stop pushd; systemctl start keeper pushd@1")
	m.says("pushctl --node /run/pushd-1/admin.sock --timeout 1m probe gc --process keeper -d 100ms", "keeper["+m.show("keeper", "MainPID")+"]")

	m.run("dpkg -r pushfleet; test ! -e /run/pushctl-probe.sock")
}
