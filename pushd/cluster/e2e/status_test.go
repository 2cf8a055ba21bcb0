//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

// operator runs pushctl as from an operator's machine: it knows the keeper, and no node.
type operator struct {
	t    *testing.T
	home string
	args []string
}

func (o *operator) run(doc any, args ...string) (exit int) {
	o.t.Helper()
	cmd := exec.CommandContext(o.t.Context(), testlan.Program("pushctl"), slices.Concat(o.args, args, []string{"-o", "json"})...)
	cmd.Env = []string{"HOME=" + o.home}
	out, err := cmd.Output()
	if json.Unmarshal(out, doc) != nil {
		o.t.Fatalf("pushctl %v: %v\n%s", args, err, out)
	}
	return cmd.ProcessState.ExitCode()
}

// await repeats pushctl status until ok accepts its report. meanwhile is called before each try.
func (o *operator) await(what string, meanwhile func(), ok func(*health.Report) bool) {
	o.t.Helper()
	var r health.Report
	begin := time.Now()
	testwait.For(testlan.Patience).Every(300*time.Millisecond).Until(o.t, "status shows "+what, func() bool {
		meanwhile()
		r = health.Report{}
		exit := o.run(&r, "status")
		if (exit == 1) != (len(r.Problems) > 0) {
			o.t.Fatalf("exit code %d for %+v", exit, r)
		}
		return ok(&r)
	}, func() string { return fmt.Sprintf("%+v", r) })
	o.t.Logf("%s after %.0f s", what, time.Since(begin).Seconds())
}

// names waits for a problem of the component that names the node.
func (o *operator) names(component, code, node string, meanwhile func()) {
	o.t.Helper()
	o.await(fmt.Sprint(code, " on ", node), meanwhile, func(r *health.Report) bool {
		return slices.ContainsFunc(r.Problems, func(f health.Finding) bool {
			return f.Component == component && f.Code == code && slices.Contains(f.Where, node)
		})
	})
}

func flagOf(n *node, flag string) string { return n.args[slices.Index(n.args, flag)+1] }

// TestStatusDrill causes one incident after another in a fleet of three nodes.
// TestStatusDrillInProcess in pushctl/status causes those that need no hosts of their own.
func TestStatusDrill(t *testing.T) {
	ca, home := tlstest.New(t), t.TempDir()
	ca.Longer = 90 * 24 * time.Hour
	dirs := map[string]string{}
	f := startFleetOn(t, 3, func(n *node) {
		testlan.NewDisk(t, n.state, "512m")
		host := n.addr[:len(n.addr)-len(":7400")]
		api := ca.Issue(t.TempDir(), host)
		dirs[n.id] = t.TempDir()
		clients := ca.Issue(dirs[n.id], host)
		n.args = append(n.args, "--api", host+":7403", "--api-tls-cert", api.Cert, "--api-tls-key", api.Key,
			"--listen-tls", host+":7443", "--tls-cert", clients.Cert, "--tls-key", clients.Key, "--knob", "conns.allow_plain=0.0.0.0/0")
	}, "--inbox", "3", "--knob", "inbox.bytes_max=64MB")
	n1, n2, n3 := f.nodes[0], f.nodes[1], f.nodes[2]
	roots := filepath.Join(home, "roots.pem")
	keepersCA, err1 := os.ReadFile(flagOf(n1, "--keeper-ca"))
	nodesCA, err2 := os.ReadFile(filepath.Join(dirs["n1"], "ca.pem"))
	if err := os.WriteFile(roots, append(keepersCA, nodesCA...), 0o600); err != nil || err1 != nil || err2 != nil {
		t.Fatal(err, err1, err2)
	}
	o := &operator{t, home, []string{"--keeper", flagOf(n1, "--keeper"), "--keeper-ca", roots, "--token-file", flagOf(n1, "--keeper-token-file")}}
	idle := func() {}

	o.await("a healthy fleet", idle, func(r *health.Report) bool { // whose machine may be busy
		return r.Nodes == 3 && len(r.Unseen) == 0 &&
			!slices.ContainsFunc(r.Problems, func(f health.Finding) bool { return f.Code != "stalled" && f.Code != "cpu_short" })
	})

	ca.Ago, ca.Longer = time.Hour-3*time.Second, 0
	testlan.Eventually(t, "n2 loads a certificate that is about to expire", func() bool {
		ca.Issue(dirs["n2"], "expired.example")
		s := n2.stats()
		return s != nil && s.TLS != nil && time.Until(s.TLS.Expires) < time.Minute
	})
	o.names(health.Certificates, "certificate_expired", "n2", idle)

	if err := os.WriteFile(flagOf(n1, "--auth-jwt-hs256-secret-file"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	testlan.Fill(t, n3.state)
	store := func() { // an election may refuse some
		_, _ = n1.api.Send(t.Context(), pushdapi.Send{User: "u", Class: "stored", Data: fmt.Appendf(nil, `"%08000d"`, 0)})
	}
	o.names(health.Store, "store_disk_failed", "n3", store)
	o.names(health.Store, "store_degraded", "n1", store)
	o.names(health.TokenKeys, "token_keys_failing", "n1", idle)
	testlan.Eventually(t, "pushctl store shows the failed replica", func() bool {
		var r health.StoreReport
		return o.run(&r, "store") == 1 && r.InSync == 2 && len(r.Replicas) == 3 && r.Replicas[2].Disk != nil && r.Replicas[2].Disk.Failed && r.Messages > 0
	})
	if err := os.WriteFile(flagOf(n1, "--auth-jwt-hs256-secret-file"), f.key, 0o600); err != nil {
		t.Fatal(err)
	}

	n2.proc.Kill()
	o.names(health.Nodes, "node_down", "n2", idle)
	n2.args = append(n2.args, "--knob", "queue.messages_max=8")
	ca.Ago, ca.Longer = 24*time.Hour, 24*time.Hour // an hour is left of a day
	ca.Issue(dirs["n2"], "soon.example")
	n2.run()
	o.names(health.Config, "settings_differ", "n2", idle)
	o.names(health.Certificates, "certificate_expiring", "n2", idle)

	var differ []struct{ Knob, B string }
	if o.run(&differ, "knob", "diff", "n1", "n2"); len(differ) != 1 || differ[0].Knob != "queue.messages_max" || differ[0].B != "8" {
		t.Errorf("knob diff: %+v", differ)
	}

	f.lan.Cut("n1", "n2")
	o.names(health.Links, "link_down", "n1", func() {
		_, _ = n1.api.Broadcast(t.Context(), pushdapi.Send{Data: []byte("0")}) // an idle link shows no fault
	})

	testlan.Eventually(t, "the timeline shows the crash and the outage", func() bool {
		var r timeline.Report
		o.run(&r, "timeline", "-n", "0")
		has := func(source, text string) bool {
			return slices.ContainsFunc(r.Events, func(e timeline.Entry) bool {
				return slices.Contains(e.Sources, source) && strings.Contains(e.String(), text)
			})
		}
		return has("n2", "did not shut down cleanly") && has("n1", "the link to n2 is down")
	})
}
