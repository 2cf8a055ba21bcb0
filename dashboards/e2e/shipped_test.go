//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

// TestShippedConfiguration has Prometheus scrape nodes and keepers by the files
// that are shipped, under the names and ports that stand there. Only the folder of
// its files is another, and the pace.
func TestShippedConfiguration(t *testing.T) {
	dir, err := os.MkdirTemp("", "pf") // paths of sockets must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	bin, prometheus := programs(t), tool(t, "prometheus")
	m := watchMachine(t)
	put := func(name, text string) string {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		return path
	}
	shipped := func(path string) string {
		t.Helper()
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	hosts := "127.0.0.1 localhost\n"
	for i := 1; i <= 2; i++ {
		name := fmt.Sprintf("gw-%d", i)
		hosts += fmt.Sprintf("127.0.1.%d %s\n", i, name)
		state := filepath.Join(dir, name)
		p := start(t, []string{"PUSHD_CONFIG=/dev/null"}, filepath.Join(bin, "pushd"), "--node-name", name, "--keeper", "off", "--state-dir", state,
			"--admin-socket", state+".sock", "--listen", fmt.Sprintf("127.0.1.%d:7400", i), "--private", fmt.Sprintf("127.0.1.%d:7401", i),
			"--health", fmt.Sprintf("127.0.1.%d:7404", i))
		p.answers(t, fmt.Sprintf("http://127.0.1.%d:7404/readyz", i))
	}
	ca := tlstest.New(t)
	for i := 1; i <= 3; i++ {
		name := fmt.Sprintf("keeper-%d", i)
		hosts += fmt.Sprintf("127.0.2.%d %s\n", i, name)
		f := ca.Issue(t.TempDir(), name)
		put("keeper-ca.pem", shipped(f.CA))
		socket := filepath.Join(dir, name+".sock")
		start(t, []string{"KEEPER_CONFIG=/dev/null"}, filepath.Join(bin, "keeper"), "--id", name, "--state-dir", filepath.Join(dir, name), "--socket", socket,
			"--api", fmt.Sprintf("127.0.2.%d:7410", i), "--api-tls-cert", f.Cert, "--api-tls-key", f.Key, "--raft", fmt.Sprintf("127.0.2.%d:7411", i))
		c := keeperapi.NewClient([]string{socket}, keeperapi.ClientOptions{})
		t.Cleanup(c.Close)
		eventually(t, name+" takes a token", func() bool {
			_, err := c.SetToken(t.Context(), keeperapi.TokenRequest{TokenSet: keeperapi.TokenSet{Name: "prometheus", Role: keeperapi.RoleRead, Hash: keeperapi.HashToken("secret")}})
			return err == nil
		})
	}
	put("keeper.token", "secret")
	put("pushfleet.yml", shipped("../alerts/pushfleet.yml"))
	config := put("prometheus.yml", strings.NewReplacer("/etc/prometheus/", dir+"/", "interval: 15s", "interval: 1s").
		Replace(shipped("../provisioning/prometheus.yml")))
	names := put("hosts", hosts)

	s := server{"Prometheus", "http://127.0.0.1:9090"}
	p := start(t, nil, "unshare", "--mount", "sh", "-c", `mount --bind "$1" /etc/hosts && shift && exec "$@"`, "sh", names,
		prometheus, "--config.file="+config, "--storage.tsdb.path="+filepath.Join(dir, "tsdb"), "--web.listen-address=127.0.0.1:9090", "--log.level=warn")
	p.answers(t, s.url+"/-/ready")
	for expr, want := range map[string]int{
		`up{job="pushd",group="shop"} == 1`:        2,
		`up{job="keeper"} == 1`:                    3,
		`pushd_ready{instance="gw-1:7404"} == 1`:   1,
		`keeper_members{instance="keeper-1:7410"}`: 1,
	} {
		eventually(t, expr, func() bool {
			_, series := s.samples(t, expr, 10*time.Second)
			return len(series) >= want
		})
	}
	if fired := s.fired(t, time.Now().Add(-time.Minute)); len(fired) > 0 {
		if why := m.trouble(); why != "" {
			t.Skipf("whether alerts fire in a fleet that is well is not known: %s, and %v fired", why, fired)
		}
		t.Errorf("alerts fire in a fleet that is well: %v", fired)
	}
}
