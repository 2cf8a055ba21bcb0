//go:build e2e

package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// siteSetting matches the settings that say where a node is, how large it is, and how it authenticates. All others decide
// how it behaves.
var siteSetting = regexp.MustCompile(`^(listen|health|node_name|labels|state_dir|admin_socket|identity_dir|inbox|inbox_nodes|keeper(_ca|_token_file|_socket)?|` +
	`fleet(_advertise|_replica)?|api\.(listen|advertise|tls_cert|tls_key)|auth\.mode|auth\.jwt\.(keys|hs256_secret_file)|` +
	`knobs\.(memory\.message_bytes_max|inbox\.cache_bytes_max))$`)

// TestEveryInstallationHasTheSameDefaults fails if one way to install a node has to correct a default, or weakens one.
func TestEveryInstallationHasTheSameDefaults(t *testing.T) {
	dir := testlan.ShortDir(t)
	run := func(line ...string) string {
		t.Helper()
		out, err := exec.Command(line[0], line[1:]...).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %v\n%s", line, err, out)
		}
		return string(out)
	}
	settings := func(line ...string) map[string]string {
		t.Helper()
		all := map[string]string{}
		for row := range strings.Lines(run(line...)) {
			if cells := regexp.MustCompile(` {2,}`).Split(row, -1); len(cells) == 3 && !siteSetting.MatchString(cells[0]) {
				all[cells[0]] = cells[1]
			}
		}
		return all
	}
	check := []string{testlan.Program("pushd"), "check-config"}
	byHand := settings(slices.Concat([]string{"env", "-i"}, check)...)
	if byHand["inbox_sync"] != "0s" {
		t.Fatalf("a node that was started by hand has %v", byHand)
	}
	compare := func(name string, line ...[]string) {
		t.Helper()
		got := settings(slices.Concat(line...)...)
		for key, value := range got {
			if byHand[key] != value {
				t.Errorf("%s sets %s to %s", name, key, value)
			}
		}
		if len(got) < len(byHand) {
			t.Errorf("%s has only the settings %v", name, got)
		}
	}

	k := &kubelet{t: t, objects: render(t), lan: testlan.New(t), dir: dir}
	k.pods = map[string]pod{"p-pushd-0": k.objects["StatefulSet/p-pushd"].Spec.Template.Spec}
	address, node := k.lan.Host("p-pushd-0"), k.pods["p-pushd-0"].Containers[0]
	k.mount("p-pushd-0", node)
	compare("the chart", k.command("p-pushd-0", node, slices.Concat(check, node.Args)))

	run("ip", "netns", "exec", "p-pushd-0", "env", "-i", "HOME="+dir, testlan.Program("pushctl"), "init", "--root", dir+"/host", "--name", "n1", "--address", address)
	compare("pushctl init", []string{"env", "-i"}, check, []string{"--config", dir + "/host/etc/pushd/pushd.toml"})

	built, _ := filepath.Abs("../../../dist/e2e")
	if _, err := os.Stat(built + "/image.tar"); err != nil {
		t.Skip("the package and the image are not built; run make prepare")
	}
	run("dpkg-deb", "--extract", built+"/new.deb", dir+"/package")
	etc := dir + "/package/usr/lib/pushfleet/etc"
	compare("the package", []string{"env", "-i", "sh", "-ac", `. "$0" && exec "$@"`, etc + "/default/pushd"}, check, []string{"--config", etc + "/pushd/pushd.toml"})

	var environment []string
	list := regexp.MustCompile(`"Env":(\[.*?\])`).FindStringSubmatch(run("tar", "-xOf", built+"/image.tar"))
	if list == nil || json.Unmarshal([]byte(list[1]), &environment) != nil {
		t.Fatal("the image has no environment")
	}
	k.write(dir+"/secret", strings.Repeat("s", 32))
	compare("the image", []string{"env", "-i"}, environment, check, []string{"--auth=jwt", "--auth-jwt-hs256-secret-file=" + dir + "/secret"})
}
