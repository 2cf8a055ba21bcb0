//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

const everything = "--values=testdata/everything.yaml"

func TestLint(t *testing.T) {
	if out, err := helm(t, "lint", "--strict", "--set=image.repository=r", everything); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestBadValues(t *testing.T) {
	f := func(values, want string) {
		t.Helper()
		if out, err := helm(t, "template", "p", "--set="+values); err == nil || !strings.Contains(out, want) {
			t.Errorf("%s: %v, want %q in\n%.500s", values, err, want, out)
		}
	}
	f("image.repository=r,store.replicas=null", "replicas")
	f("image.repository=r,clients.service.externalTrafficPolicy=Local", "set clients.service.type")
	f("image.repository=r,gateways.enabled=true,gateways.autoscaling.enabled=true,gateways.autoscaling.minReplicas=11", "raise maxReplicas")
	f("image.tag=a", "set image.repository")
	f("image.repository=r,keeper.replicas=2", "replicas")
	f("image.repository=r,pushd.memory=1Gi", "memory")
	f("image.repository=r,pushd.replicas=2", "below store.replicas")
	f("image.repository=r,clients.service.stopDelaySeconds=200", "terminationGracePeriodSeconds")
	f("image.repository=r,store.waitSeconds=200", "terminationGracePeriodSeconds")
}

func TestPods(t *testing.T) {
	objects := render(t)
	for _, name := range []string{"p-keeper", "p-pushd"} {
		spec := objects["StatefulSet/"+name].Spec.Template.Spec
		for _, c := range spec.Containers {
			if c.Resources.Limits["memory"] == "" || c.Image != "registry.example/pushfleet:1.2.3-dev-4" {
				t.Errorf("%s has the image %s and the limits %v", c.Name, c.Image, c.Resources.Limits)
			}
		}
		if path := spec.Containers[0].ReadinessProbe.HTTPGet.Path; path != "/readyz" {
			t.Errorf("%s is probed at %q", name, path)
		}
		if spread := fmt.Sprint(spec.TopologySpreadConstraints); !strings.Contains(spread, "topology.kubernetes.io/zone") {
			t.Errorf("%s is spread over %s", name, spread)
		}
	}
	all := render(t, everything)
	args := all["StatefulSet/p-pushd"].Spec.Template.Spec.Containers[0].Args
	for _, want := range []string{"--knob=groups.open=on", "--knob=memory.message_bytes_max=1024MiB", "--inbox=1", "--auth-jwt-keys=https://login.example/keys.json"} {
		if !slices.Contains(args, want) {
			t.Errorf("%s is not in %v", want, args)
		}
	}
	if _, made := all["Secret/p-tokens"]; made || all["StatefulSet/p-keeper"].Spec.Replicas != 5 {
		t.Error("secrets.create or keeper.replicas has no effect")
	}
}

func TestGateways(t *testing.T) {
	without, with := render(t, "--set=gateways=null"), render(t, "--set=gateways.enabled=true,gateways.replicas=4,gateways.memoryMiB=512")
	if _, made := without["Deployment/p-gateway"]; made || !reflect.DeepEqual(without["StatefulSet/p-pushd"], with["StatefulSet/p-pushd"]) {
		t.Error("gateways are not optional, or change the other nodes")
	}
	gateways := with["Deployment/p-gateway"].Spec
	c := gateways.Template.Spec.Containers[0]
	if gateways.Replicas != 4 || c.Resources.Limits["memory"] != "512Mi" || strings.Contains(fmt.Sprint(c.Args), "--inbox") {
		t.Errorf("%d gateways run %+v", gateways.Replicas, c)
	}
	if !selects(with["StatefulSet/p-pushd"].Spec.Template.Metadata.Labels, gateways.Template.Metadata.Labels) {
		t.Error("the Services and NetworkPolicies of the nodes miss the gateways")
	}
	if selector := string(with["PodDisruptionBudget/p-pushd"].Spec.Selector); !strings.Contains(selector, "DoesNotExist") {
		t.Errorf("gateways count in the disruption budget of the store: %s", selector)
	}
	const autoscaler = "HorizontalPodAutoscaler/p-gateway"
	if with[autoscaler].Kind != "" || render(t, everything)[autoscaler].Kind == "" {
		t.Error("gateways.autoscaling.enabled has no effect")
	}
}

func TestGatewaysStopInTurnAndCanBeEvicted(t *testing.T) {
	gateways := render(t, "--set=gateways.enabled=true")["Deployment/p-gateway"].Spec
	const stopSeconds = 5 + 9 // the preStop hook, and the node's deadline
	if gateways.MinReadySeconds <= stopSeconds {
		t.Errorf("a rollout stops a gateway every %d s", gateways.MinReadySeconds)
	}
	annotations := gateways.Template.Metadata.Annotations
	if annotations["cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"] != "run,state" || annotations["kubectl.kubernetes.io/default-container"] != "pushd" {
		t.Errorf("the pods have the annotations %v", annotations)
	}
}

func TestStopWaitsForTheBalancerAndTheBackEnd(t *testing.T) {
	f := func(values string, delay, flush int) {
		t.Helper()
		objects := render(t, "--set=gateways.enabled=true,"+values)
		hook := func(name string) string {
			return strings.Join(objects[name].Spec.Template.Spec.Containers[0].Lifecycle.PreStop.Exec.Command, " ")
		}
		node, gateway := hook("StatefulSet/p-pushd"), hook("Deployment/p-gateway")
		if !strings.HasSuffix(node, fmt.Sprintf(" --delay=%ds", delay)) || gateway != fmt.Sprintf("%s --flush=%ds", node, flush) {
			t.Errorf("%s: the hooks are %q and %q", values, node, gateway)
		}
		if got := objects["Deployment/p-gateway"].Spec.MinReadySeconds; got != delay+15 {
			t.Errorf("%s: a rollout stops a gateway every %d s", values, got)
		}
	}
	f("clients.service.type=ClusterIP", 5, 95)
	f("clients.service.type=LoadBalancer", 30, 70)
	f("clients.service.type=LoadBalancer,clients.service.externalTrafficPolicy=Cluster", 5, 95)
	f("clients.service.type=LoadBalancer,clients.service.stopDelaySeconds=60", 60, 40)
}

func TestEmptyPlacementOfGatewaysReplacesThatOfTheNodes(t *testing.T) {
	f := func(gateways string, want int) {
		t.Helper()
		spec := render(t, `--set-json=pushd.nodeSelector={"pool":"store"},pushd.tolerations=[{"key":"store"}],gateways.enabled=true`+gateways)["Deployment/p-gateway"].Spec.Template.Spec
		if len(spec.NodeSelector) != want || len(spec.Tolerations) != want {
			t.Errorf("%q: selector %v, tolerations %v", gateways, spec.NodeSelector, spec.Tolerations)
		}
	}
	f("", 1)
	f(",gateways.nodeSelector={},gateways.tolerations=[]", 0)
}

func selects(selector, of labels) bool {
	for key, value := range selector {
		if of[key] != value {
			return false
		}
	}
	return true
}

// TestNetworkPolicy lists who may reach each port of each pod. A peer with a namespace
// selector stands for Prometheus.
func TestNetworkPolicy(t *testing.T) {
	f := func(objects map[string]object, want string) {
		t.Helper()
		callers := []string{"p-pushd", "p-keeper", "ingress", "shop"}
		var got strings.Builder
		for _, name := range callers[:2] {
			for _, port := range objects["StatefulSet/"+name].Spec.Template.Spec.Containers[0].Ports {
				var allowed []string
				for _, rule := range objects["NetworkPolicy/"+name].Spec.Ingress {
					if !slices.Contains(rule.Ports, struct{ Port int }{port.ContainerPort}) {
						continue
					}
					if len(rule.From) == 0 {
						allowed = append(allowed, "anywhere")
					}
					for _, peer := range rule.From {
						if peer.NamespaceSelector != nil {
							allowed = append(allowed, "prometheus")
							continue
						}
						for _, caller := range callers {
							has := labels{"app": caller}
							if set, own := objects["StatefulSet/"+caller]; own {
								has = set.Spec.Template.Metadata.Labels
							}
							if selects(peer.PodSelector.MatchLabels, has) && !slices.Contains(allowed, caller) {
								allowed = append(allowed, caller)
							}
						}
					}
				}
				fmt.Fprintln(&got, port.ContainerPort, allowed)
			}
		}
		if got.String() != want[1:] {
			t.Errorf("the policies allow\n%swant%s", got.String(), want)
		}
	}
	f(render(t), `
7400 [anywhere]
7403 [p-pushd p-keeper ingress shop]
7404 [p-pushd p-keeper prometheus]
7405 [p-pushd]
7406 [p-pushd]
7410 [p-pushd p-keeper ingress shop prometheus]
7411 [p-keeper]
`)
	f(render(t, everything), `
7400 [p-pushd p-keeper]
7443 [p-pushd p-keeper ingress]
7403 [p-pushd p-keeper shop]
7404 [p-pushd p-keeper prometheus]
7405 [p-pushd]
7406 [p-pushd]
7410 [p-pushd p-keeper shop prometheus]
7411 [p-keeper]
`)
}

func TestMonitoring(t *testing.T) {
	if _, ok := render(t)["ServiceMonitor/p-pushd"]; ok {
		t.Error("there is a ServiceMonitor without the Prometheus operator")
	}
	objects := render(t, "--api-versions=monitoring.coreos.com/v1")
	for _, job := range []string{"pushd", "keeper"} {
		monitor, service := objects["ServiceMonitor/p-"+job].Spec, objects["Service/p-"+job]
		var selector struct{ MatchLabels labels }
		if err := json.Unmarshal(monitor.Selector, &selector); err != nil {
			t.Fatal(err)
		}
		if !selects(selector.MatchLabels, service.Metadata.Labels) || service.Metadata.Labels[monitor.JobLabel] != job ||
			!slices.Contains(service.Spec.Ports, struct{ Name string }{monitor.Endpoints[0].Port}) {
			t.Errorf("the ServiceMonitor of %s does not fit its Service: %+v", job, monitor)
		}
	}

	files, _ := filepath.Glob("../../../dashboards/*.json")
	if len(files) == 0 {
		t.Fatal("no dashboards")
	}
	for _, file := range files {
		want, err := os.ReadFile(file)
		name := filepath.Base(file)
		if err != nil || objects["ConfigMap/p-dashboard-"+strings.TrimSuffix(name, ".json")].Data["pushfleet-"+name] != string(want) {
			t.Errorf("the chart does not have the dashboard %s: %v", name, err)
		}
	}

	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("promtool is not installed; scripts/test-deps.sh unpacks it")
	}
	rules, _ := json.Marshal(map[string]any{"groups": objects["PrometheusRule/p-alerts"].Spec.Groups})
	file := filepath.Join(t.TempDir(), "rules.yml")
	if err := os.WriteFile(file, rules, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("promtool", "check", "rules", file).CombinedOutput(); err != nil || strings.Contains(string(out), " 0 rules") {
		t.Errorf("%v\n%s", err, out)
	}
}

const eightGateways = `"spec":{"replicas":8}`

// installedCluster returns the address of an API server whose only objects are the StatefulSet of the nodes, and the
// Deployment of the gateways with the given fields.
func installedCluster(t *testing.T, storage, gateways string) string {
	responses := map[string]string{
		"/version": `{"major":"1","minor":"30","gitVersion":"v1.30.0"}`,
		"/api":     `{"versions":["v1"]}`,
		"/apis/apps/v1/namespaces/ns/deployments/p-gateway": `{"apiVersion":"apps/v1","kind":"Deployment",` + gateways + `}`,
		"/apis/apps/v1/namespaces/ns/statefulsets/p-pushd": `{"apiVersion":"apps/v1","kind":"StatefulSet",
			"spec":{"volumeClaimTemplates":[{"spec":{"resources":{"requests":{"storage":"` + storage + `"}}}}]}}`,
	}
	var groups []string
	for group, kinds := range map[string]string{"": "Secret ConfigMap Service ServiceAccount", "apps": "StatefulSet Deployment", "autoscaling": "HorizontalPodAutoscaler", "batch": "Job CronJob",
		"rbac.authorization.k8s.io": "Role RoleBinding", "policy": "PodDisruptionBudget", "networking.k8s.io": "NetworkPolicy"} {
		path, version := "/api/v1", "v1"
		if group == "autoscaling" {
			version = "v2"
		}
		if group != "" {
			path = "/apis/" + group + "/" + version
			groups = append(groups, fmt.Sprintf(`{"name":"%s","versions":[{"groupVersion":"%[1]s/%[2]s","version":"%[2]s"}]}`, group, version))
		}
		var resources []string
		for kind := range strings.FieldsSeq(kinds) {
			resources = append(resources, fmt.Sprintf(`{"name":"%ss","kind":%q,"namespaced":true}`, strings.ToLower(kind), kind))
		}
		responses[path] = `{"resources":[` + strings.Join(resources, ",") + `]}`
	}
	responses["/apis"] = `{"groups":[` + strings.Join(groups, ",") + `]}`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, ok := responses[r.URL.Path]
		if !ok {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte(body))
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestOnlyNewInstallationsGetTheLargerVolume(t *testing.T) {
	f := func(want string, args ...string) {
		t.Helper()
		text, err := helm(t, append([]string{"template", "p", "--namespace=ns", "--set=image.repository=r", "--show-only=templates/pushd.yaml"}, args...)...)
		if err != nil || !strings.Contains(text, `storage: "`+want+`"`) {
			t.Errorf("%v: want %s, got %v\n%s", args, want, err, text)
		}
	}
	f("18Gi")
	f("50Gi", "--set=pushd.storage=50Gi")
	f("10Gi", "--set=secrets.create=false")
	f("7Gi", "--dry-run=server", "--is-upgrade", "--disable-openapi-validation", "--kube-apiserver="+installedCluster(t, "7Gi", eightGateways))
}

func TestUpgradeKeepsTheNumberOfGateways(t *testing.T) {
	const none = -1
	f := func(live, values string, want int) {
		t.Helper()
		args := []string{"template", "p", "--namespace=ns", "--set=image.repository=r,gateways.enabled=true," + values, "--show-only=templates/gateways.yaml"}
		if live != "" {
			args = append(args, "--dry-run=server", "--is-upgrade", "--disable-openapi-validation", "--kube-apiserver="+installedCluster(t, "7Gi", live))
		}
		text, err := helm(t, args...)
		got := none
		if _, rest, ok := strings.Cut(text, "\n  replicas: "); ok {
			fmt.Sscan(rest, &got)
		}
		if err != nil || got != want {
			t.Errorf("%s with %s: the manifest has %d gateways, want %d; %v\n%.800s", values, live, got, want, err, text)
		}
	}
	const scaled = "gateways.replicas=3,gateways.autoscaling.enabled=true"
	f(eightGateways, "gateways.replicas=null", 8)
	f(eightGateways, "gateways.replicas=0", 0)
	f(eightGateways, scaled, 8)
	f(`"spec":{"replicas":1}`, scaled, none)
	f(`"metadata":{"annotations":{"pushfleet/replicas":"unmanaged"}},`+eightGateways, scaled, none)
	f("", "gateways.autoscaling.enabled=true", none)
	f("", scaled, 3)
}
