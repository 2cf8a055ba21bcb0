//go:build e2e

package e2e

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
)

const exposureMax = 1.6

// TestUnits runs the tests that can share one container. Only the last one changes the configuration of pushd.
func TestUnits(t *testing.T) {
	t.Parallel()
	m := install(t)
	f := func(name string, test func(*testing.T, *machine)) {
		t.Run(name, func(sub *testing.T) {
			m.t = sub
			defer func() { m.t = t }()
			test(sub, m)
		})
	}
	f("well formed", testUnitsAreWellFormedAndLockedUp)
	f("nothing ignored", testNothingOfTheUnitsIsIgnored)
	f("journal", testJournalHasFieldsAndPriorities)
	f("doctor", testDoctorKnowsTheRunningUnit)
	f("exporter", testExporterFollowsAUnitAcrossRestarts)
	f("sandbox", testLockedUpPushdSeesTheMachineAndMayUnshareItsFiles)
}

func testUnitsAreWellFormedAndLockedUp(t *testing.T, m *machine) {
	for _, unit := range []string{"pushd.service", "pushd@1.service", "pushd.socket", "keeper.service", "pushfleet.target"} {
		// It prints what it does not understand and yet succeeds.
		if out, err := m.try("systemd-analyze verify --man=no " + unit); err != nil || out != "" {
			t.Errorf("verify %s: %v\n%s", unit, err, out)
		}
	}
	overall := regexp.MustCompile(`Overall exposure level for (\S+): ([0-9.]+) `)
	for _, unit := range []string{"pushd.service", "pushd@1.service", "keeper.service"} {
		out := m.run("systemd-analyze security --no-pager " + unit)
		found := overall.FindStringSubmatch(out)
		if found == nil {
			t.Fatalf("security %s:\n%s", unit, out)
		}
		level, err := strconv.ParseFloat(found[2], 64)
		if err != nil || level > exposureMax {
			t.Errorf("%s has an exposure of %s, at most %g is allowed:\n%s", unit, found[2], exposureMax, out)
		}
		t.Logf("%s: exposure %s", unit, found[2])
	}
}

func testNothingOfTheUnitsIsIgnored(t *testing.T, m *machine) {
	m.run("systemctl start keeper pushd@1 && systemctl stop keeper pushd@1 && systemctl start pushd")
	out := m.run("journalctl --sync; journalctl --no-pager -o cat _PID=1")
	for line := range strings.SplitSeq(out, "\n") {
		if strings.Contains(line, "ignoring") && (strings.Contains(line, "pushd") || strings.Contains(line, "keeper")) {
			t.Errorf("systemd says: %s", line)
		}
	}
}

func testLockedUpPushdSeesTheMachineAndMayUnshareItsFiles(t *testing.T, m *machine) {
	m.run("systemctl start pushd")
	// What the recorder reads, from inside the unit's mounts and as its user.
	m.says(`nsenter -t $(systemctl show -P MainPID pushd) -m -- runuser -u pushd -- cat /proc/stat /proc/net/netstat /proc/meminfo /proc/loadavg`,
		"cpu0", "ListenOverflows", "MemAvailable")
	m.run("echo PUSHD_UNSHARE_FILES=true >>/etc/default/pushd; systemctl restart pushd")
	m.until("the node is healthy", func() bool { // not in its first second, on a busy machine
		out, _ := m.try("pushctl stats")
		return strings.Contains(out, "healthy")
	})
	m.run("systemctl stop pushd; systemctl start pushd.socket")
	m.says(connect+"connect alice", "HTTP/1.1 200 OK")
}
