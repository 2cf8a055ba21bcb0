//go:build e2e

package e2e

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestInstalledPackageStartsWhenAsked(t *testing.T) {
	t.Parallel()
	m := install(t)
	if s, _ := m.try("systemctl is-active pushd keeper"); strings.Contains(s, "\nactive") || strings.HasPrefix(s, "active") {
		t.Errorf("started without being asked: %s", s)
	}
	m.run("systemctl enable --now pushd")
	m.until("the status is told", m.serving)
	m.says("pushctl stats", "connections", "knobs r")
	m.says("pushctl version", "pushctl", "pushd")
	m.works("pushctl knob get queue.messages_max")
	m.says(`pushctl knob set queue.messages_max 256 --why test`, "256", "1 of 1")
	m.says("pushctl knob list --local", "256")
	m.says("systemctl cat pushd && systemctl is-enabled pushd", "enabled")
	m.says("man -w pushd 2>/dev/null || ls /usr/share/man/man8/pushd.8.gz /usr/share/man/man1/pushctl.1.gz", "pushd.8.gz")
	// The probe came in by the client port and got its message.
	m.until("the watchdog's probe is connected", func() bool { return m.open("") == 1 })
	// What it held outlives a restart.
	m.run("systemctl restart pushd")
	m.says("pushctl knob list --local", "256")
}

func testJournalHasFieldsAndPriorities(t *testing.T, m *machine) {
	m.run("systemctl start pushd")
	const filters = "-o json PUSHD_INSTANCE=main SYSLOG_IDENTIFIER=pushd PUSHFLEET_PART=pushd"
	m.logs(filters, "serving")
	out := m.run("journalctl --no-pager " + filters + " | grep 'serving'")
	line, _, _ := strings.Cut(out, "\n")
	var entry struct {
		Message  string `json:"MESSAGE"`
		Priority string `json:"PRIORITY"`
		Unit     string `json:"_SYSTEMD_UNIT"`
	}
	if err := json.Unmarshal([]byte(line), &entry); err != nil {
		t.Fatalf("%v: %s", err, line)
	}
	if entry.Priority != "6" || entry.Unit != "pushd.service" || strings.Contains(entry.Message, "time=") {
		t.Errorf("entry %+v", entry)
	}
}

func TestWrongConfigurationIsSaidOnceAndNotTriedAgain(t *testing.T) {
	t.Parallel()
	m := install(t)
	m.run(`echo 'listen = ["0.0.0.0:7400"]' >>/etc/pushd/pushd.toml`)
	if out, err := m.try("systemctl start pushd"); err == nil {
		t.Errorf("started: %s", out)
	}
	m.until("the unit has failed", func() bool { return m.show("pushd", "ActiveState") == "failed" })
	if n := m.show("pushd", "NRestarts"); n != "0" {
		t.Errorf("%s restarts", n)
	}
	m.logs("-u pushd", "anyone could connect as any user", "set --auth jwt")
}

func TestConfigurationOutlivesAnUpgradeAndNothingAPurge(t *testing.T) {
	t.Parallel()
	m := install(t)
	m.run(`systemctl enable --now pushd
systemctl enable pushd@2
sed -i 's/^#node_name = .*/node_name = "mine"/' /etc/pushd/pushd.toml`)
	before := m.show("pushd", "MainPID")
	m.says("echo RESTART_ON_UPGRADE=never >/etc/default/pushfleet; dpkg -i /mnt/new.deb </dev/null", "systemctl reload pushd.service")
	m.says("dpkg-query -W pushfleet", "9.9.9")
	if after := m.show("pushd", "MainPID"); after != before {
		t.Errorf("process %s before the upgrade, %s after, and the administrator wants none of that", before, after)
	}
	m.run("rm /etc/default/pushfleet; systemd-run --unit=ann pushctl listen ann")
	m.until("ann is connected", func() bool { out, _ := m.try("pushctl send ann 1"); return strings.Contains(out, "delivered") })
	m.says("dpkg -i /mnt/new.deb </dev/null", "pushd.service was upgraded without dropping connections")
	m.says("pushctl send ann 1", "delivered")
	m.says("pushctl stats -o json", `"upgrades": 1`)
	m.says("systemctl reload pushd; pushctl stats -o json", `"upgrades": 2`)
	if out := m.run("pushctl closed; systemctl stop ann"); strings.Contains(out, "ann") {
		t.Errorf("a client was closed by an upgrade: %s", out)
	}
	after := m.show("pushd", "MainPID")
	if after == before || after == "0" || m.show("pushd", "NRestarts") != "0" {
		t.Errorf("process %s before an upgrade with all connections, %s after", before, after)
	}
	before = after
	m.run("echo RESTART_ON_UPGRADE=yes >/etc/default/pushfleet && dpkg -i /mnt/new.deb </dev/null")
	if after := m.show("pushd", "MainPID"); after == before || after == "0" {
		t.Errorf("process %s before an upgrade that restarts, %s after", before, after)
	}
	m.says("pushctl stats", "mine")

	m.run("dpkg -r pushfleet")
	m.says("cat /etc/pushd/pushd.toml", `node_name = "mine"`)
	if out, _ := m.try("pgrep -a 'pushd|keeper'"); out != "" {
		t.Errorf("still running: %s", out)
	}
	m.run("dpkg -P pushfleet")
	left := m.run(`find / -xdev \( -path /proc -o -path /sys -o -path /mnt \) -prune -o \
		\( -name '*pushd*' -o -name '*pushctl*' -o -name '*pushfleet*' -o -name 'keeper*' \) -print; getent passwd pushd keeper || true; getent group pushd keeper || true`)
	if left != "" {
		t.Errorf("left after a purge:\n%s", left)
	}
}

// TestUpgradeOfANodeThatCannotHandOver upgrades with a client connected, first
// as an administrator who has set nothing and then as one who wants restarts.
func TestUpgradeOfANodeThatCannotHandOver(t *testing.T) {
	t.Parallel()
	m := boot(t)
	m.run(shortDrain + `dpkg -i /mnt/old.deb
printf '[Service]\nExecReload=\nExecReload=/bin/false\n' >/etc/systemd/system/pushd.service.d/no-handover.conf
systemctl daemon-reload; systemctl enable --now pushd
systemd-run --unit=ann pushctl listen ann`)
	heard := func() string { return m.run("journalctl --sync; journalctl --no-pager -o cat -u ann") }
	m.until("ann is connected", func() bool { return strings.Contains(heard(), "hello") })
	before := m.show("pushd", "MainPID")

	m.says("dpkg -i /mnt/new.deb </dev/null", "pushd.service is still running the previous version", "systemctl restart pushd.service", "asks its clients to reconnect")
	m.says("pushctl send ann 1", "delivered")
	if after, said := m.show("pushd", "MainPID"), heard(); after != before || strings.Count(said, "hello") != 1 || strings.Contains(said, "drain") {
		t.Errorf("process %s before the upgrade, %s after; ann heard\n%s", before, after, said)
	}

	m.says("echo RESTART_ON_UPGRADE=yes >/etc/default/pushfleet; dpkg -i /mnt/new.deb </dev/null", "restarting pushd.service", "asks its clients to reconnect")
	m.until("ann is back", func() bool { return strings.Count(heard(), "hello") == 2 })
	m.says("pushctl send ann 2", "delivered")
	if after, said := m.show("pushd", "MainPID"), heard(); after == before || !strings.Contains(said, "drain") || !strings.Contains(said, "1012") {
		t.Errorf("process %s before a restart, %s after; ann heard\n%s", before, after, said)
	}
	m.logs("-u pushd", "msg=draining", "cut_off=0")
}

func testDoctorKnowsTheRunningUnit(t *testing.T, m *machine) {
	m.run("systemctl start pushd")
	m.says("pushctl doctor --conns 10", "in the running pushd", "pushd[")
	// The container's own limit is below what the unit asks for, so that it was
	// silently lowered.
	limit := strings.TrimSpace(m.run("awk '/Max open files/ {print $5}' /proc/$(systemctl show -P MainPID pushd)/limits"))
	out, err := m.try("pushctl doctor --conns 2m")
	if err == nil || !strings.Contains(out, "LimitNOFILE=2097152") {
		t.Errorf("with a limit of %s: %v\n%s", limit, err, out)
	}
}
