//go:build e2e

package e2e

import (
	"testing"
)

func TestReloadReadsTheEnvironmentFile(t *testing.T) {
	t.Parallel()
	m := install(t)
	m.run("echo PUSHD_HOST=old.example >/etc/default/pushd; systemctl start pushd")
	m.run("echo PUSHD_HEALTH=127.0.0.1:7404 >/etc/default/pushd; chmod 600 /etc/default/pushd; systemctl reload pushd")
	m.says("ss -ltn", "127.0.0.1:7404")
	m.run("! grep -q old.example /proc/$(systemctl show -P MainPID pushd)/environ")
}
