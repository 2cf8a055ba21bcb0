//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/pushfleet/pushfleet/internal/testsupport/testacme"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// addHosts creates the hosts that the steps name. The page calls the Nth host
// 10.0.0.N; the steps get its real address instead.
func (x *terminal) addHosts(steps []step) {
	var addresses []string
	seen := map[string]bool{}
	for _, s := range steps {
		for _, host := range s.hosts {
			if host == "" || seen[host] {
				continue
			}
			if x.lan == nil {
				x.lan = testlan.New(x.t)
			}
			seen[host] = true
			addresses = append(addresses, fmt.Sprintf("10.0.0.%d", len(seen)), x.lan.Host(host))
			for _, dir := range []string{"run", "lib"} {
				if err := os.MkdirAll(filepath.Join(x.dir, host, dir), 0o755); err != nil {
					x.t.Fatal(err)
				}
			}
			if x.packaged {
				x.installPackage(host)
			}
		}
	}
	for i := range steps {
		steps[i].command = strings.NewReplacer(addresses...).Replace(steps[i].command)
	}
}

// onHost runs text on a host that has its own /run and /var/lib, with NAME and
// ADDR set. All hosts share the working directory, which stands for copying files.
func (x *terminal) onHost(host, text string) *exec.Cmd {
	setup := fmt.Sprintf("mount -n --bind %[1]s/run /run && mount -n --bind %[1]s/lib /var/lib || exit\n"+
		"unset STATE_DIRECTORY; NAME=%[1]s ADDR=%[2]s\n", host, x.lan.Addr(host))
	if x.packaged {
		setup += x.packageSetup(host)
	}
	return exec.Command("ip", "netns", "exec", host, "unshare", "--uts", "sh", "-c", setup+text)
}

// startPebble gives the page an ACME server, and a domain that leads to the first host.
func startPebble(x *terminal) {
	pebble := testacme.Start(x.t, "10.77.0.1", 443)
	pebble.Resolve(x.lan.Addr("gw-1"))
	x.t.Setenv("PEBBLE_FLAGS", strings.Join(pebble.Flags(), " "))
	x.t.Setenv("CURL_FLAGS", fmt.Sprintf("--noproxy %[1]s --resolve %[1]s:443:%s --cacert %s", testacme.Domain, x.lan.Addr("gw-1"), pebble.RootFile))
}
