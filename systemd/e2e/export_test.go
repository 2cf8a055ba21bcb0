//go:build e2e

package e2e

import (
	"strings"
	"testing"
)

func testExporterFollowsAUnitAcrossRestarts(t *testing.T, m *machine) {
	if out, err := m.try("systemd-analyze verify --man=no pushctl-export@pushd.service"); err != nil || out != "" {
		t.Errorf("verify: %v\n%s", err, out)
	}
	shows := func(sample string) {
		t.Helper()
		m.until("the exporter shows "+sample, func() bool {
			out, _ := m.try(`exec 3<>/dev/tcp/127.0.0.1/7421 && printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3 && cat <&3`)
			return strings.Contains(out, "\n"+sample)
		})
	}
	m.run(`echo 'OPTIONS="--listen 127.0.0.1:7421 --port 7400"' >/etc/default/pushctl-export-pushd; systemctl start pushd pushctl-export@pushd`)
	shows("pushctl_server_up 1")
	m.run("systemctl stop pushd")
	shows("pushctl_server_up 0")
	m.run("systemctl start pushd")
	shows(`pushctl_server_info{name="pushd",pid="` + m.show("pushd", "MainPID") + `"} 1`)
	if n := m.show("pushctl-export@pushd", "NRestarts"); n != "0" {
		t.Errorf("the exporter restarted %s times", n)
	}
}
