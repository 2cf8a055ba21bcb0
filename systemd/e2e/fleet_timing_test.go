//go:build e2e

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"
)

// BenchmarkInitAndJoin follows docs/guides/fleet.md with the package and a real systemd on three
// hosts and an operator's machine. docs/e2e runs that page with a stand-in for systemctl.
func BenchmarkInitAndJoin(b *testing.B) {
	hosts := bootLAN(b, "gw-1", "gw-2", "gw-3", "laptop")
	first, laptop := hosts[0], hosts[3]
	healthy := func() {
		b.Helper()
		laptop.works("s=$(pushctl status); grep '3 of 3 ready' <<<$s; grep '3 of 3, leader' <<<$s; grep '3 of 3 replicas in sync' <<<$s")
	}

	began := time.Now()
	joins := regexp.MustCompile(`pushctl join pf1\.\S+`).FindAllString(first.run("pushctl init"), -1)
	if len(joins) != 3 {
		b.Fatalf("pushctl init has printed %d join commands", len(joins))
	}
	for i, join := range joins {
		hosts[i+1].run(join)
	}
	healthy()
	b.ReportMetric(time.Since(began).Seconds(), "s-until-healthy")

	// The containers have no curl, so this machine's curl runs in the laptop's network.
	laptop.run("cd; pushctl trust ca > ca.pem; pushctl keeper tokens add backend --role publish > backend.token")
	curl := func(args string) string {
		out, err := sh(`home=/proc/$1/root/root; nsenter -t "$1" -n curl -sf --noproxy '*' --retry 10 --cacert $home/ca.pem `+args, laptop.leader)
		if err != nil {
			b.Fatal(err)
		}
		return out
	}
	curl(`-H "Authorization: Bearer $(cat $home/backend.token)" https://10.0.0.1:7403/v1/send -d '{"user":"alice","class":"stored","id":"first","data":"hello"}'`)

	// The units may renew their certificates, are enabled, and start again with the new certificates.
	laptop.run("pushctl rotate ca")
	for _, m := range hosts[:3] {
		m.run("systemctl is-enabled --quiet keeper; systemctl is-enabled --quiet pushd; systemctl restart keeper pushd")
		healthy()
		m.run("pushctl stats")
	}
	token := strings.TrimSpace(first.run("pushctl token --sub alice --key ~/.config/pushctl/fleet/client-tokens.key"))
	if got := curl(`'10.0.0.3:7400/connect?poll=30&token=` + token + `'`); !strings.Contains(got, "hello") {
		b.Errorf("the client got %s", got)
	}
	laptop.run("pushctl invite --for 10m; pushctl invite --operator read")
}

// bootLAN starts machines with the package on one network, from 10.0.0.1 on.
func bootLAN(t testing.TB, names ...string) (hosts []*machine) {
	for i, name := range names {
		m := boot(t)
		hosts = append(hosts, m)
		if i == 0 {
			m.run("ip link add lan address 02:00:00:00:00:01 type bridge")
		} else {
			if _, err := sh(`ip link add lan netns "$1" type veth peer name "$3" netns "$2"`, m.leader, hosts[0].leader, name); err != nil {
				t.Fatal(err)
			}
			hosts[0].run("ip link set " + name + " master lan up")
		}
		m.run(fmt.Sprintf("hostname %s; ip address add 10.0.0.%d/24 dev lan; ip link set lan up; dpkg -i /mnt/old.deb", name, i+1))
	}
	return hosts
}
