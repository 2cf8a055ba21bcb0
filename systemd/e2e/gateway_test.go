//go:build e2e && long

package e2e

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestGatewayJoinsByTheLaunchTemplate runs the command of the fleet guide as cloud-init does, without a home directory.
func TestGatewayJoinsByTheLaunchTemplate(t *testing.T) {
	guide, err := os.ReadFile("../../docs/guides/fleet.md")
	command := regexp.MustCompile(`runcmd:\n +- (.*)`).FindSubmatch(guide)
	if command == nil {
		t.Fatal("the guide has no launch template:", err)
	}
	hosts := bootLAN(t, "gw-1", "gw-2")
	member, gateway := hosts[0], hosts[1]
	member.run("pushctl init")
	join := strings.Replace(string(command[1]), "GATEWAY_TOKEN", strings.TrimSpace(member.run("pushctl invite --gateway 2>/dev/null")), 1)
	gateway.says("timeout 120 env -i PATH=/usr/bin:/bin sh -c '"+join+"'", "it is a gateway")
	gateway.works("systemctl is-enabled pushd && ! systemctl is-active keeper && test ! -e /var/lib/keeper/identity")
	gateway.run("systemctl stop pushd")
	member.works("s=$(pushctl status); grep '1 of 1 ready; hosts: 1 member, 1 gateway' <<<$s")
	gateway.run("systemctl start pushd")
	member.works("s=$(pushctl status); grep '2 of 2 ready' <<<$s")
}
