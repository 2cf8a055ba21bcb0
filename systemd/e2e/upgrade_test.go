//go:build e2e

package e2e

import (
	"strings"
	"testing"
)

// openStream leaves a greeted client on descriptor 3 of the script.
const openStream = `exec 3<>/dev/tcp/127.0.0.1/7400
printf 'GET /connect?user=ann HTTP/1.1\r\nHost: localhost\r\n\r\n' >&3
grep -qm1 hello <&3
`

// shortDrain keeps a stop from taking the default drain.window.
const shortDrain = `mkdir -p /etc/systemd/system/pushd.service.d
printf '[Service]\nEnvironment=PUSHD_KNOB=drain.window=500ms\n' >/etc/systemd/system/pushd.service.d/drain.conf
`

// reloadSlowly upgrades the node. An unfinished request keeps the old process running until the script ends.
const reloadSlowly = `exec 4<>/dev/tcp/127.0.0.1/7401
printf 'POST /v1/send HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 9\r\n\r\n' >&4
read -r <&4
systemctl reload pushd
`

// upgrade runs a script that upgrades the node in place, and waits until only the new process is left.
func (m *machine) upgrade(script string) {
	m.t.Helper()
	m.says(script+"; pushctl stats -o json", `"upgrades": 1`)
	m.works(`[ "$(pgrep -u pushd)" = "$(systemctl show -P MainPID pushd)" ]`)
}

// drains expects a script to drain a client, without systemd killing a process.
func (m *machine) drains(script string) {
	m.t.Helper()
	m.says(openStream+script+"\ncat <&3; systemctl show -p Result pushd", `"drain"`, "1012", "Result=success")
	if journal := m.run("journalctl --sync; journalctl -u pushd -o cat"); strings.Contains(journal, "SIGKILL") {
		m.t.Fatalf("%s killed the node:\n%s", script, journal)
	}
}

func TestSupervisionAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	f := func(from, prepare, upgrade string) {
		t.Run(from, func(t *testing.T) {
			t.Parallel()
			if from != "current" {
				needsRelease(t, from)
			}
			m := boot(t)
			upgraded := func() {
				m.run("systemctl stop pushd || true; " + prepare + "; systemctl start pushd")
				m.upgrade(upgrade)
			}
			m.run(shortDrain + "U=pushd.service\n" + quick)
			for _, script := range []string{"systemctl stop pushd", "systemctl restart pushd"} {
				upgraded()
				m.drains(script)
			}
			upgraded()
			m.feedsWatchdog()
			m.hangAndRestart("pushd.service")
		})
	}
	f("current", "[ -e /usr/bin/pushd ] || dpkg -i /mnt/old.deb", "systemctl reload pushd")
	f("0.9.0", "dpkg -i /srv/0.9.0.deb", "dpkg -i /mnt/new.deb")
}

func TestSupervisionWhileTheOldProcessRuns(t *testing.T) {
	t.Parallel()
	m := install(t)
	m.run(shortDrain + "systemctl daemon-reload; systemctl start pushd")
	m.drains(reloadSlowly + "systemctl stop --no-block pushd; exec 4>&-; systemctl stop pushd")

	m.run("systemctl start pushd\n" + reloadSlowly + `new=$(systemctl show -P MainPID pushd)
kill -KILL $new
while ps -Lo state= -p $new | grep -v Z; do :; done`)
	m.until("systemd restarts the crashed node", func() bool { return m.show("pushd", "NRestarts") == "1" })
	m.works("pushctl stats")
}

func TestPackageUpgradesANodeThatIsStillStarting(t *testing.T) {
	t.Parallel()
	m := install(t)
	m.run(`mkdir /etc/systemd/system/pushd.service.d
printf '[Service]\nExecStartPost=+/bin/sh -c "until test -e /run/proceed; do sleep 0.1; done"\n' >/etc/systemd/system/pushd.service.d/slow.conf
systemctl daemon-reload; systemctl start --no-block pushd`)
	m.until("the old program runs", func() bool { return m.show("pushd", "SubState") == "start-post" })
	m.upgrade(`dpkg -i /mnt/new.deb | while read -r line; do case $line in *"waiting for pushd"*) touch /run/proceed ;; esac; done`)
}
