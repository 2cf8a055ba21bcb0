//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// systemctl stands in for systemd on a host: it runs a unit's program as the unit's user.
const systemctl = `#!/bin/sh
[ "$1 $2" = "enable --now" ] || exit 1
name=${3%.service}
[ ! -e /run/$name.pid ] || exit 0
install -d -o $name -g $name /run/$name
timeout -s KILL 1800 setpriv --reuid $name --regid $name --init-groups --pdeathsig KILL \
	--inh-caps +net_bind_service --ambient-caps +net_bind_service \
	env -i RUNTIME_DIRECTORY=/run/$name STATE_DIRECTORY=/var/lib/$name /run/bin/$name >/run/$name.log 2>&1 </dev/null &
echo $! >/run/$name.pid
`

// installPackage gives a host what the package would: users, programs, and configuration files with only comments.
// The host's /etc is a directory of the test.
func (x *terminal) installPackage(host string) {
	files := map[string]string{
		"etc/passwd": "root:x:0:0::/root:/bin/sh\npushd:x:901:901::/:/bin/false\nkeeper:x:902:902::/:/bin/false\n",
		"etc/group":  "root:x:0:\npushd:x:901:\nkeeper:x:902:pushd\n", "run/systemd/system/.empty": "",
		"run/bin/systemctl": systemctl, "run/bin/pushd": "", "run/bin/keeper": "",
	}
	for _, program := range []string{"pushd", "keeper"} {
		sample, err := x.command("", program+" sample-config").Output()
		if err != nil {
			x.t.Fatal(err)
		}
		files["etc/"+program+"/"+program+".toml"] = string(sample)
	}
	for name, text := range files {
		path := filepath.Join(x.dir, host, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			x.t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
			x.t.Fatal(err)
		}
	}
	x.t.Cleanup(func() {
		for _, program := range []string{"pushd", "keeper"} {
			run := filepath.Join(x.dir, host, "run", program)
			text, _ := os.ReadFile(run + ".pid")
			if pid, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
				_ = syscall.Kill(-pid, syscall.SIGKILL) // timeout leads a process group
				testlan.Eventually(x.t, program+" ends", func() bool { return x.command(host, "pushctl --node /run/pushd/admin.sock stats").Run() != nil })
			}
			if log, _ := os.ReadFile(run + ".log"); x.t.Failed() {
				x.t.Logf("%s on %s:\n%s", program, host, log)
			}
		}
	})
}

// packageSetup is the shell text that makes the files of installPackage those of the host.
func (x *terminal) packageSetup(host string) string {
	return fmt.Sprintf("mount -n --bind %[1]s/etc /etc && mount -n --bind %[2]s /run/bin/pushd && mount -n --bind %[3]s /run/bin/keeper && hostname %[1]s || exit\n"+
		"unset PUSHD_CONFIG XDG_CONFIG_HOME; export PATH=/run/bin:$PATH HOME=$PWD/%[1]s\n", host, testlan.Program("pushd"), testlan.Program("keeper"))
}

var joinToken = regexp.MustCompile(`pf1\.(host|operator)\.\S+`)

// copyTokens remembers the join tokens in a command's output.
func (x *terminal) copyTokens(output []byte) {
	for _, m := range joinToken.FindAllSubmatch(output, -1) {
		word := strings.ToUpper(string(m[1])) + "_TOKEN"
		x.tokens[word] = append(x.tokens[word], string(m[0]))
	}
}

// pasteToken replaces HOST_TOKEN or OPERATOR_TOKEN by a token that has not been used.
func (x *terminal) pasteToken(command string) string {
	for word, unused := range x.tokens {
		if strings.Contains(command, word) && len(unused) > 0 {
			command, x.tokens[word] = strings.Replace(command, word, unused[0], 1), unused[1:]
		}
	}
	return command
}
