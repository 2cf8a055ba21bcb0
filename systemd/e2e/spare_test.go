//go:build e2e && long

package e2e

import (
	"fmt"
	"testing"
)

// TestSpareTakesOver replaces a host under the package's units. The spare then backs up with the fleet's passphrase.
func TestSpareTakesOver(t *testing.T) {
	hosts := bootLAN(t, "gw-1", "gw-2", "gw-3", "gw-4")
	first, spare := hosts[0], hosts[3]
	first.run("pushctl init")
	for _, m := range hosts[1:] {
		m.run(fmt.Sprint("pushctl join ", first.run("pushctl invite 2>/dev/null")))
	}
	spare.says("systemctl restart keeper; systemctl start pushfleet-backup; test ! -e /var/backups/pushfleet; systemctl status keeper", "on standby")
	spare.works("s=$(pushctl status); grep 'spare: gw-4' <<<$s")
	first.works("pushctl nodes remove gw-3")
	spare.works("s=$(pushctl status); grep 'the loss of any one host' <<<$s")
	spare.works("systemctl is-enabled pushfleet-backup.timer; systemctl start pushfleet-backup; ls /var/backups/pushfleet/*.age /var/lib/pushd/backup-scheduled")
	if own, shared := spare.run("cat /var/lib/keeper/identity/backup-passphrase"), first.run("cat /var/lib/keeper/identity/backup-passphrase"); own != shared {
		t.Error("the former spare has another passphrase than the fleet")
	}
	if restarts := spare.show("keeper", "NRestarts"); restarts != "0" {
		t.Errorf("systemd has restarted the keeper %s times", restarts)
	}
}
