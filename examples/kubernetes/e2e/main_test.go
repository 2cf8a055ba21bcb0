//go:build e2e

// Package e2e tests the Helm chart: what it renders, the commands of its pods on hosts in
// network namespaces, and in a benchmark a real cluster.
package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// builtEnv names the directory with the chart and the program "check". Both are built before
// the tests get their own network, which has no route to Go's modules.
const builtEnv = "KUBERNETES_BUILT"

const buildScript = `
VERSION=1.2.3~dev+4 DIST="$1" ../../../scripts/release/chart.sh
mv "$1"/*.tgz "$1/chart.tgz"
cd testdata/check && go build -trimpath -o "$1/check" .
`

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	if os.Getenv(clusterEnv) != "" {
		return m.Run()
	}
	if os.Getenv(builtEnv) == "" {
		dir, err := os.MkdirTemp("", "kubernetes")
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		defer os.RemoveAll(dir)
		if out, err := exec.Command("sh", "-euc", buildScript, "sh", dir).CombinedOutput(); err != nil {
			fmt.Fprintf(os.Stderr, "build the chart: %v\n%s", err, out)
			return 1
		}
		os.Setenv(builtEnv, dir)
	}
	return testlan.Main(m)
}

type labels = map[string]string

// object has the fields of Kubernetes objects that the tests read.
type object struct {
	Kind     string
	Metadata struct {
		Name   string
		Labels labels
	}
	Data map[string]string
	Spec struct {
		Replicas        int
		MinReadySeconds int
		ServiceName     string
		Template        struct {
			Metadata struct{ Labels, Annotations labels }
			Spec     pod
		}
		Suspend     bool
		JobTemplate struct {
			Spec struct{ Template struct{ Spec pod } }
		}
		Ports   []struct{ Name string }
		Ingress []struct {
			Ports []struct{ Port int }
			From  []struct {
				PodSelector       struct{ MatchLabels labels }
				NamespaceSelector *struct{}
			}
		}
		Selector  json.RawMessage
		JobLabel  string
		Endpoints []struct{ Port string }
		Groups    []any
	}
}

type pod struct {
	NodeSelector              labels
	Tolerations               []struct{ Key string }
	Containers                []container
	TopologySpreadConstraints []struct{ TopologyKey string }
	Volumes                   []struct {
		Name      string
		ConfigMap struct{ Name string }
		Secret    struct {
			SecretName string
			Items      []struct{ Key, Path string }
		}
	}
}

type container struct {
	Name                         string
	Image                        string
	Command, Args                []string
	Env                          []struct{ Name, Value string }
	Ports                        []struct{ ContainerPort int }
	VolumeMounts                 []struct{ Name, MountPath string }
	Resources                    struct{ Limits map[string]string }
	StartupProbe, ReadinessProbe handler
	Lifecycle                    struct{ PreStop handler }
}

type handler struct {
	Exec    struct{ Command []string }
	HTTPGet struct{ Path string }
}

// helm runs Helm on the chart, without any cluster or configuration of this machine.
func helm(t *testing.T, args ...string) (string, error) {
	t.Helper()
	if _, err := exec.LookPath("helm"); err != nil {
		t.Skip("helm is not installed; scripts/test-deps.sh installs it")
	}
	command := exec.Command("helm", append(args, filepath.Join(os.Getenv(builtEnv), "chart.tgz"), "--kube-version=1.30.0")...)
	command.Env = []string{"HOME=" + t.TempDir()}
	out, err := command.CombinedOutput()
	return string(out), err
}

// render returns the objects of the release "p" in the namespace "ns", by kind and name.
func render(t *testing.T, args ...string) map[string]object {
	t.Helper()
	text, err := helm(t, append([]string{"template", "p", "--namespace=ns", "--set=image.repository=registry.example/pushfleet"}, args...)...)
	if err != nil {
		t.Fatalf("helm: %v\n%s", err, text)
	}
	check := exec.Command(filepath.Join(os.Getenv(builtEnv), "check"))
	check.Stdin = strings.NewReader(text)
	out, err := check.CombinedOutput()
	var list []object
	if err != nil || json.Unmarshal(out, &list) != nil {
		t.Fatalf("check: %v\n%.2000s", err, out)
	}
	objects := map[string]object{}
	for _, o := range list {
		objects[o.Kind+"/"+o.Metadata.Name] = o
	}
	return objects
}
