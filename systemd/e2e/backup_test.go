//go:build e2e

package e2e

import (
	"regexp"
	"testing"
)

func TestTimerBackupRestoresAfterPurge(t *testing.T) {
	t.Parallel()
	m := install(t)
	m.run(`test -z "$(dpkg-query -W -f '${Conffiles}' pushfleet)" && pushfleetd --help`)
	m.run("ip addr add 10.99.0.1/32 dev lo")
	m.says("HOME=/root pushctl init --name gw --address 10.99.0.1", "Daily backups")
	m.run("systemctl is-active pushfleet-backup.timer")
	const local = "pushctl --node /run/pushd/admin.sock "
	m.says(local+"send erin 1 --class stored --id kept", "stored for")
	m.works("HOME=/nowhere pushctl status | grep 'no backup yet'") // without a context
	m.run("touch /var/backups/pushfleet; ! pushctl backup; rm /var/backups/pushfleet")
	m.works("(pushctl status || true) | grep 'the last backup failed'")
	m.run("systemctl start pushfleet-backup")
	m.works("pushctl status -o json | grep '; backup '")

	advice := m.says("dpkg -r pushfleet && dpkg -i /mnt/old.deb", "to start this host again")
	m.run(regexp.MustCompile(`systemctl enable .*timer`).FindString(advice))
	m.works("pushctl status")
	m.says("dpkg -i /mnt/new.deb </dev/null", "restarting keeper.service")
	m.says("dpkg -P pushfleet && rm -r /root/.config && dpkg -i /mnt/new.deb", "their passphrase in /etc/pushd/backup-passphrase")
	m.run("HOME=/root pushctl init --name gw --address 10.99.0.1 --restore $(ls /var/backups/pushfleet/* | tail -1)")
	m.until("the message is back", func() bool {
		_, err := m.try(local + "inbox | grep erin")
		return err == nil
	})
}

func TestDowngradeOnlyToAReleaseThatCanRun(t *testing.T) {
	t.Parallel()
	needsRelease(t, "0.9.0")
	m := boot(t)
	m.run("dpkg -i /mnt/new.deb; ip addr add 10.99.0.1/32 dev lo; pushctl init --name gw --address 10.99.0.1; pushctl invite")
	refused := func(file, says string) {
		t.Helper()
		m.says("! dpkg -i "+file+" </dev/null", says)
		m.says("dpkg-query -W -f '${Status} ${Version}' pushfleet; systemctl is-active pushd keeper", "install ok installed 9.9.9")
	}
	refused("/mnt/too-old.deb", "goes back only to 0.9.0")
	m.run("cp /var/lib/keeper/oldest-release /root; echo 0.10.0 >/var/lib/keeper/oldest-release")
	refused("/srv/0.9.0.deb", "needs release 0.10.0 or later")
	m.says("cp /root/oldest-release /var/lib/keeper; dpkg -i /srv/0.9.0.deb </dev/null", "upgraded without dropping connections")
	m.works("pushctl status")
}
