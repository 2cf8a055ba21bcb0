//go:build e2e

// Package e2e verifies a fleet's certificate chains with the TLS libraries of other languages.
package e2e

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/pki"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// ownCA makes an intermediate CA below the root in dir, as an operator would.
func ownCA(t *testing.T, dir, name string) keeperapi.CA {
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip("openssl is not installed")
	}
	command := exec.Command("sh", "-ec", `new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -addext keyUsage=critical,keyCertSign"
		[ -e root ] || $new -subj /CN=root -keyout root.key -out root
		$new -subj /CN=$0 -CA root -CAkey root.key -keyout key
		cat root`, name)
	command.Dir = dir
	chain := must(command.Output())
	return must(pki.ImportCA(string(chain), string(must(os.ReadFile(dir+"/key"))), time.Now()))
}

// serve returns the port of a server with a node's certificate.
func serve(t *testing.T, ca keeperapi.CA) string {
	key := must(pki.NewKey())
	chain := must(pki.Issue(ca, keeperapi.Applicant{Name: "gw-1", Address: "127.0.0.1", NodeKey: must(pki.PublicKey(key))}, keeperapi.PartNode, time.Now()))
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.TLS = &tls.Config{Certificates: []tls.Certificate{must(tls.X509KeyPair([]byte(chain), []byte(key)))}}
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	return fmt.Sprint(server.Listener.Addr().(*net.TCPAddr).Port)
}

func TestChainsVerifyInOtherLanguages(t *testing.T) {
	dir := t.TempDir()
	var names, args []string
	var wants []bool
	f := func(name string, server, trusted keeperapi.CA, want bool) {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(trusted.Cert+pki.Issuers(trusted)+trusted.Retired), 0o600); err != nil { // as pushctl trust ca --retired
			t.Fatal(err)
		}
		names, wants, args = append(names, name), append(wants, want), append(args, serve(t, server), file)
	}
	fresh := func() keeperapi.CA { return must(pki.NewCA("fleet", time.Now())) }
	rotate := func(from, to keeperapi.CA) keeperapi.CA { return pki.Succeed(from, to, time.Now()) }
	after := []keeperapi.CA{fresh()} // by the number of rotations
	for i := range 20 {
		after = append(after, rotate(after[i], fresh()))
	}
	own, second := ownCA(t, dir, "first"), ownCA(t, dir, "second")
	f("new fleet", after[0], after[0], true)
	f("another fleet", after[0], fresh(), false)
	f("1 rotation, old file", after[1], after[0], true)
	f("8 rotations, old file", after[8], after[0], true)
	f("20 rotations, current file", after[20], after[20], true)
	f("20 rotations, file of the 12th", after[20], after[12], true)
	f("restore of the first CA, newer file", rotate(after[0], fresh()), after[2], true)
	f("restore of the 12th CA, file of the 20th", rotate(after[12], fresh()), after[20], true)
	f("restore of the 12th CA, file of the 10th", rotate(after[12], fresh()), after[10], true)
	f("retired CA, file without --retired", after[19], keeperapi.CA{Cert: after[20].Cert}, false)
	f("own CA", own, own, true)
	f("own to own, old file", rotate(own, second), own, true)
	f("own to own, current file", rotate(own, second), rotate(own, second), true)
	f("own to generated, old file", rotate(own, fresh()), own, true)
	f("generated to own, current file", rotate(after[20], own), rotate(after[20], own), true)
	root := must(pki.ImportCA(string(must(os.ReadFile(dir+"/root"))), string(must(os.ReadFile(dir+"/root.key"))), time.Now()))
	f("generated to own, only its root", rotate(after[20], own), root, true)
	f("generated to own, old file with the root", rotate(after[20], own), keeperapi.CA{Cert: after[20].Cert + root.Cert}, true)
	f("generated to own root, old file", rotate(after[20], root), after[20], true)
	f("generated to own root, current file", rotate(after[20], root), rotate(after[20], root), true)
	f("retired CA, current file", after[20], rotate(after[20], root), false)

	for program, source := range map[string]string{"java": "Client.java", "node": "client.mjs", "python3": "client.py"} {
		t.Run(program, func(t *testing.T) {
			if _, err := exec.LookPath(program); err != nil {
				t.Skip(program + " is not installed; scripts/test-deps.sh installs it")
			}
			command := exec.CommandContext(t.Context(), program, append([]string{"testdata/" + source}, args...)...)
			command.Stderr = t.Output()
			out, err := command.Output()
			results := strings.Split(strings.TrimSpace(string(out)), "\n")
			if err != nil || len(results) != len(names) {
				t.Fatalf("%v\n%s", err, out)
			}
			for i, result := range results {
				if (result == "ok") != wants[i] {
					t.Errorf("%s: %s", names[i], result)
				}
			}
		})
	}
}
