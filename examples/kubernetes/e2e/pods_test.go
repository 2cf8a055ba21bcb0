//go:build e2e

package e2e

import (
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// kubelet runs each pod's commands on a host of its own, with the volumes below a directory.
type kubelet struct {
	t       *testing.T
	lan     *testlan.LAN
	dir     string
	objects map[string]object
	pods    map[string]pod
}

// TestPodsFormAFleet runs the chart's commands, probes and hooks with the chart's Secrets.
func TestPodsFormAFleet(t *testing.T) {
	k := &kubelet{t: t, objects: render(t, "--set=pushd.replicas=4,gateways.enabled=true,gateways.replicas=1,backup.schedule=@daily,backup.restoreFile=fleet.age"), lan: testlan.New(t), dir: testlan.ShortDir(t), pods: map[string]pod{}}
	hosts := "127.0.0.1 localhost\n"
	for _, o := range k.objects {
		for i := range o.Spec.Replicas {
			name := fmt.Sprintf("%s-%d", o.Metadata.Name, i)
			k.pods[name] = o.Spec.Template.Spec
			hosts += fmt.Sprintf("%s %s.%s.ns.svc\n", k.lan.Host(name), name, o.Spec.ServiceName)
		}
	}
	// The mounts of this process are its own.
	k.write(filepath.Join(k.dir, "hosts"), hosts)
	if out, err := exec.Command("mount", "--bind", filepath.Join(k.dir, "hosts"), "/etc/hosts").CombinedOutput(); err != nil {
		t.Fatalf("mount: %v\n%s", err, out)
	}
	t.Cleanup(func() { _ = exec.Command("umount", "/etc/hosts").Run() })

	node := k.pods["p-pushd-0"].Containers[0]
	for i := range 4 {
		k.start(fmt.Sprint("p-pushd-", i))
	}
	k.start("p-gateway-0")
	k.says("p-pushd-0", "neither a keeper nor another node", node.StartupProbe.Exec.Command...)
	for i := range 3 {
		k.start(fmt.Sprint("p-keeper-", i))
	}
	testlan.Eventually(t, "the startup probe passes", func() bool { return k.exec("p-pushd-0", node.StartupProbe.Exec.Command...).Run() == nil })
	for _, pod := range []string{"p-keeper-1", "p-pushd-3"} {
		k.says(pod, "5 of 5 ready", "pushctl", "status")
		k.says(pod, "3 of 3 replicas in sync", "pushctl", "store")
	}
	k.says("p-keeper-0", " gateway ", "pushctl", "nodes")
	k.says("p-keeper-0", "backend-", "pushctl", "keeper", "tokens")
	k.says("p-pushd-0", "needs admin", "pushctl", "keeper", "tokens")

	alice, err := k.exec("p-keeper-0", "pushctl", "token", "--sub=alice").Output()
	if err != nil {
		t.Fatal(err)
	}
	client := k.exec("p-pushd-3", "pushctl", "listen", "--count=1", "--token="+strings.TrimSpace(string(alice)))
	var got strings.Builder
	client.Stdout = &got
	if err := client.Start(); err != nil {
		t.Fatal(err)
	}
	k.says("p-pushd-1", "delivered to 1", "pushctl", "send", "alice", "over the fleet")
	if err := client.Wait(); err != nil || !strings.Contains(got.String(), "over the fleet") {
		t.Errorf("the client got %q, %v", got.String(), err)
	}
	k.backsUpAndRestores()
	if out, err := k.exec("p-pushd-0", append(node.Lifecycle.PreStop.Exec.Command, "--delay=1ms")...).CombinedOutput(); err != nil {
		t.Errorf("preStop: %v\n%s", err, out)
	}
}

// backsUpAndRestores runs the pods of both CronJobs, and erases a user between them.
func (k *kubelet) backsUpAndRestores() {
	job := func(name, want string, more ...string) {
		k.t.Helper()
		k.pods[name] = k.objects["CronJob/"+name].Spec.JobTemplate.Spec.Template.Spec
		c := k.pods[name].Containers[0]
		k.lan.Host(name)
		k.mount(name, c)
		k.write(k.expand(name, "/etc/pushfleet/backup/passphrase"), "sixteen bytes or more")
		k.says(name, want, slices.Concat(c.Command, c.Args, more)...)
	}
	k.says("p-keeper-0", "stored", "pushctl", "send", "bob", "from the backup", "--class=stored")
	k.says("p-keeper-0", "stored", "pushctl", "send", "ann", "from the backup", "--class=stored")
	k.write(filepath.Join(k.dir, "backups", "fleet.age"), "")
	job("p-backup", "written", "/var/backups/pushfleet/fleet.age")
	if out, err := k.exec("p-keeper-0", "pushctl", "erase", "bob").CombinedOutput(); err != nil {
		k.t.Fatalf("erase: %v\n%s", err, out)
	}
	job("p-restore", "restored the backup")
	k.says("p-keeper-0", "ann", "pushctl", "inbox")
	if out, err := k.exec("p-keeper-0", "pushctl", "inbox").CombinedOutput(); err != nil || strings.Contains(string(out), "bob") {
		k.t.Errorf("the restore has brought back an erased user: %v\n%s", err, out)
	}
	if !k.objects["CronJob/p-backup"].Spec.Suspend || !k.objects["CronJob/p-restore"].Spec.Suspend {
		k.t.Error("a CronJob runs by itself although a restore is prepared")
	}
}

func (k *kubelet) write(file, text string) {
	k.t.Helper()
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		k.t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		k.t.Fatal(err)
	}
}

// expand replaces the variables and the paths in a pod's argument or file.
func (k *kubelet) expand(pod, text string) string {
	root := filepath.Join(k.dir, pod)
	return strings.NewReplacer("$(POD)", pod, "$(POD_IP)", k.lan.Addr(pod), "/etc/pushfleet", root+"/etc", "/run/pushfleet", root+"/run",
		"/var/backups/pushfleet", k.dir+"/backups").Replace(text)
}

// mount writes the Secrets and ConfigMaps of a container.
func (k *kubelet) mount(pod string, c container) {
	for _, m := range c.VolumeMounts {
		for _, v := range k.pods[pod].Volumes {
			if v.Name != m.Name {
				continue
			}
			dir := k.expand(pod, m.MountPath)
			for key, text := range k.objects["ConfigMap/"+v.ConfigMap.Name].Data {
				k.write(filepath.Join(dir, key), k.expand(pod, text))
			}
			for key, encoded := range k.objects["Secret/"+v.Secret.SecretName].Data {
				text, _ := base64.StdEncoding.DecodeString(encoded) // check has decoded it before
				if v.Secret.Items == nil {
					k.write(filepath.Join(dir, key), string(text))
				}
				for _, item := range v.Secret.Items {
					if item.Key == key {
						k.write(filepath.Join(dir, item.Path), string(text))
					}
				}
			}
		}
	}
}

// command is a command line with the environment of a container and its image. The Kubernetes API is at a closed port of the pod.
func (k *kubelet) command(pod string, c container, args []string) []string {
	line := []string{"env", "-i", "PATH=" + path.Dir(testlan.Program("pushd")), "STATE_DIRECTORY=" + filepath.Join(k.dir, pod, "state"),
		"RUNTIME_DIRECTORY=" + k.expand(pod, "/run/pushfleet/"+c.Name), "KUBERNETES_SERVICE_HOST=127.0.0.1", "KUBERNETES_SERVICE_PORT=1"}
	for _, e := range c.Env {
		line = append(line, e.Name+"="+k.expand(pod, e.Value))
	}
	for _, arg := range args {
		line = append(line, k.expand(pod, arg))
	}
	return line
}

func (k *kubelet) start(pod string) {
	for _, c := range k.pods[pod].Containers {
		k.mount(pod, c)
		args := slices.Concat(c.Command, c.Args)
		if c.Name == "reconcile" {
			args = append(args, "--service-account="+filepath.Join(k.dir, pod, "account"))
		}
		p := testlan.Launch(k.t, pod, k.command(pod, c, args)...)
		k.t.Cleanup(func() {
			p.Kill()
			if k.t.Failed() {
				k.t.Log(p.Tail(15))
			}
		})
	}
}

// exec is kubectl exec.
func (k *kubelet) exec(pod string, args ...string) *exec.Cmd {
	return exec.Command("ip", append([]string{"netns", "exec", pod}, k.command(pod, k.pods[pod].Containers[0], args)...)...)
}

// says repeats a command until its output has the text.
func (k *kubelet) says(pod, want string, args ...string) {
	k.t.Helper()
	testlan.Within(k.t, 3*testlan.Patience, fmt.Sprintf("%v in %s says %q", args, pod, want), func() bool {
		out, _ := k.exec(pod, args...).CombinedOutput()
		return strings.Contains(string(out), want)
	})
}
