//go:build e2e

package e2e

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
)

// apiServer is a real API server without controllers, in the tests' own network.
type apiServer struct {
	dir    string
	client *http.Client
}

const apiAddress = "https://127.0.0.1:6443"

// tool returns a program that scripts/test-deps.sh has installed into a folder of .tools.
func tool(t *testing.T, folder, name string) string {
	t.Helper()
	path, _ := filepath.Abs(filepath.Join("../../../.tools", folder, "bin", name))
	if _, err := os.Stat(path); err != nil {
		t.Skipf("%s is not installed; make prepare installs it", path)
	}
	return path
}

func startAPIServer(t *testing.T) *apiServer {
	s := &apiServer{dir: t.TempDir(), client: &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}}
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string][]byte{
		"accounts.key": pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}),
		"users.csv":    []byte("secret,tester,1,system:masters\n"),
	} {
		if err := os.WriteFile(filepath.Join(s.dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run := func(name string, args ...string) *testprogram.Process {
		command := exec.Command(tool(t, "apiserver", name), args...)
		command.Dir = s.dir
		return testprogram.Run(t, command)
	}
	run("etcd", "--unsafe-no-fsync", "--listen-client-urls=http://127.0.0.1:2379", "--advertise-client-urls=http://127.0.0.1:2379")
	server := run("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--cert-dir=.", "--token-auth-file=users.csv",
		"--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/16",
		"--service-account-issuer="+apiAddress, "--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key")
	for deadline := time.Now().Add(3 * time.Minute); ; {
		if _, err := s.call(http.MethodGet, "/readyz", ""); err == nil {
			return s
		} else if server.EndsWithin(200*time.Millisecond) || time.Now().After(deadline) {
			t.Fatalf("the API server is not ready: %v\n%s", err, server.Log.Tail(10))
		}
	}
}

func (s *apiServer) call(method, path, patch string) ([]byte, error) {
	request, _ := http.NewRequest(method, apiAddress+path, strings.NewReader(patch))
	request.Header.Set("Authorization", "Bearer secret")
	request.Header.Set("Content-Type", "application/merge-patch+json")
	response, err := s.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s %s: %s %s", method, path, response.Status, body)
	}
	return body, err
}

// gateways is a release with gateways, in a namespace of its own.
type gateways struct {
	*testing.T
	server          *apiServer
	helm, namespace string
}

func (g gateways) run(args ...string) {
	g.Helper()
	command := exec.Command(g.helm, append(args, "--namespace="+g.namespace, "--kube-apiserver="+apiAddress, "--kube-token=secret", "--kube-insecure-skip-tls-verify")...)
	command.Env = []string{"HOME=" + g.server.dir}
	if out, err := command.CombinedOutput(); err != nil {
		g.Fatalf("helm %v: %v\n%s", args, err, out)
	}
}

func (g gateways) upgrade(tag, values string) {
	g.Helper()
	g.run("upgrade", "--install", "--create-namespace", "p", filepath.Join(os.Getenv(builtEnv), "chart.tgz"), "--disable-openapi-validation",
		"--set=image.repository=r,secrets.create=false,monitoring.dashboards=false,gateways.enabled=true,image.tag="+tag+","+values)
}

func (g gateways) path() string {
	return "/apis/apps/v1/namespaces/" + g.namespace + "/deployments/p-gateway"
}

// scale sets the count as the autoscaler does.
func (g gateways) scale(count int) {
	g.Helper()
	if _, err := g.server.call(http.MethodPatch, g.path()+"/scale?fieldManager=kube-controller-manager", fmt.Sprintf(`{"spec":{"replicas":%d}}`, count)); err != nil {
		g.Fatal(err)
	}
}

func (g gateways) expect(tag string, count int) {
	g.Helper()
	var live object
	body, err := g.server.call(http.MethodGet, g.path(), "")
	if err != nil || json.Unmarshal(body, &live) != nil {
		g.Fatal(err)
	}
	if image := live.Spec.Template.Spec.Containers[0].Image; image != "r:"+tag || live.Spec.Replicas != count {
		g.Fatalf("%d gateways run %s, want %d with the tag %s", live.Spec.Replicas, image, count, tag)
	}
}

// upgradeAndRollBack upgrades with two gateways and then with eight, and takes the second upgrade back.
func (g gateways) upgradeAndRollBack(values string) {
	g.Helper()
	g.scale(2)
	g.upgrade("good", values)
	g.expect("good", 2)
	g.scale(8)
	g.upgrade("bad", values)
	g.expect("bad", 8)
	g.run("rollback", "p")
	g.expect("good", 8)
}

func TestUpgradesAndRollbacksKeepTheGateways(t *testing.T) {
	helms := map[string]string{"3": tool(t, "helm3", "helm"), "4": "helm"}
	server := startAPIServer(t)
	for version, helm := range helms {
		if out, _ := exec.Command(helm, "version", "--short").Output(); !strings.HasPrefix(string(out), "v"+version+".") {
			t.Fatalf("%s is %s, want Helm %s", helm, out, version)
		}
		f := func(name string, test func(gateways)) {
			t.Run(name+" with Helm "+version, func(t *testing.T) { test(gateways{t, server, helm, name + version}) })
		}
		const autoscaled = "gateways.autoscaling.enabled=true,gateways.replicas=3"
		f("autoscaled", func(g gateways) {
			g.upgrade("first", autoscaled)
			g.upgradeAndRollBack(autoscaled)
			g.run("rollback", "p", "1")
			g.expect("first", 8)
		})
		f("scaled-by-hand", func(g gateways) {
			g.upgrade("first", "gateways.replicas=null")
			g.upgradeAndRollBack("gateways.replicas=null")
		})
		f("fixed-before", func(g gateways) {
			g.upgrade("first", "gateways.replicas=3")
			g.upgrade("scaled", autoscaled)
			g.expect("scaled", 3)
			g.scale(5)
			g.upgrade("later", autoscaled)
			g.expect("later", 5)
			if version == "3" { // it can drop the count only while one pod runs
				g.scale(1)
				g.upgrade("quiet", autoscaled)
			}
			g.upgradeAndRollBack(autoscaled)
		})
	}
}
