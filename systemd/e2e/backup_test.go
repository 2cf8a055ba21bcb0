//go:build e2e

package e2e

import (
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
	m.run("systemctl start pushfleet-backup && cp /etc/pushd/backup-passphrase /root/passphrase")
	m.says("dpkg -i /mnt/new.deb </dev/null", "restarting keeper.service")
	m.run("dpkg -P pushfleet && rm -r /root/.config && dpkg -i /mnt/new.deb")
	m.run("HOME=/root pushctl init --name gw --address 10.99.0.1 --passphrase-file /root/passphrase --restore $(ls /var/backups/pushfleet/* | tail -1)")
	m.until("the message is back", func() bool {
		_, err := m.try(local + "inbox | grep erin")
		return err == nil
	})
}
