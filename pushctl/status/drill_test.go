//go:build integration

package status

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// drill is a small fleet in the test's process, and the flags that name it.
type drill struct {
	*testing.T
	flags []string
	load  func() // if set, it runs before each pushctl status
}

func (d *drill) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

func (d *drill) keepers(n int, edit func(int, *testkeeper.Config)) *testkeeper.Cluster {
	k := testkeeper.Start(d.T, n, edit)
	d.flags = append(d.flags, "--keeper", strings.Join(k.Addresses(), ","))
	return k
}

// node starts a node that follows k, or no keepers if k is nil.
func (d *drill) node(name string, k *testkeeper.Cluster, edit func(*testnode.Config)) *testnode.Node {
	n := testnode.Start(d.T, func(c *testnode.Config) {
		if c.NodeName, c.Loops = name, 1; k != nil {
			c.Keeper.Addresses, c.Fleet.Listen = k.Addresses(), "127.0.0.1:0"
		}
		if edit != nil {
			edit(c)
		}
	})
	d.flags = append(d.flags, "--node", n.AdminSocket())
	return n
}

// connect opens a connection of a user that never reads.
func (d *drill) connect(n *testnode.Node, user string) {
	conn, err := net.Dial("tcp", n.Client())
	d.must(err)
	d.Cleanup(func() { conn.Close() })
	fmt.Fprintf(conn, "GET /connect?user=%s HTTP/1.1\r\nHost: x\r\n\r\n", user)
	n.Eventually("the user is connected", func(s *pushdapi.Stats) bool { return s.Users > 0 })
}

// publish makes the load a burst of large messages. Refusals are part of the incidents.
func (d *drill) publish(n *testnode.Node, class string) {
	d.load = func() {
		for range 10 {
			_, _ = n.API.Send(d.Context(), pushdapi.Send{User: "u", Class: class, Data: fmt.Appendf(nil, `"%030000d"`, 0)})
		}
	}
}

// names waits until pushctl status fails with the problem, and attributes it to where.
func (d *drill) names(component, code, where string) {
	d.Helper()
	begin := time.Now()
	eventually(d.T, func() string {
		if d.load != nil {
			d.load()
		}
		out, errs, exit := run(d.T, time.Now, append([]string{"--timeout", "2s", "status", "-o", "json"}, d.flags...)...)
		var r health.Report
		if json.Unmarshal([]byte(out), &r) == nil && exit == app.ExitFailed && slices.ContainsFunc(r.Problems, func(f health.Finding) bool {
			return f.Component == component && f.Code == code && strings.Join(f.Where, ",") == where
		}) {
			return ""
		}
		return fmt.Sprintf("no %s on %q in\n%s%s", code, where, out, errs)
	})
	d.Logf("%s after %.0f s", code, time.Since(begin).Seconds())
}

// TestStatusDrillInProcess causes the incidents that need no hosts of their own; TestStatusDrill in
// pushd/cluster/e2e causes the others. Each fleet has one incident at a time. The fleets run side by
// side, because they mostly wait for a rule's hold time.
func TestStatusDrillInProcess(t *testing.T) {
	t.Parallel()
	var all sync.WaitGroup
	running := make(chan struct{}, 5) // more fleets in one process can starve the keepers' elections
	for name, incident := range map[string]func(*drill){
		"connection limit": drillConnectionLimit, "small queues": drillSmallQueues, "back end": drillBackEnd, "state directory": drillStateDirectory,
		"certificate": drillCertificate, "keeper failures": drillKeeperFailures, "keeper host": drillKeeperHost, "keeper link": drillKeeperLink,
		"knob drift": drillKnobDrift, "cloned node": drillClonedNode, "second store": drillSecondStore, "full store": drillFullStore, "external NATS": drillExternalNATS,
	} {
		all.Go(func() {
			running <- struct{}{}
			defer func() { <-running }()
			t.Run(name, func(t *testing.T) { incident(&drill{T: t}) })
		})
	}
	all.Wait()
}

func drillConnectionLimit(d *drill) {
	d.connect(d.node("a", nil, func(c *testnode.Config) { c.Knobs["conns.max"] = "1" }), "u")
	d.names(health.Nodes, "connections_full", "a")
}

func drillSmallQueues(d *drill) {
	n := d.node("a", nil, func(c *testnode.Config) {
		c.Knobs["queue.bytes_max"], c.Knobs["queue.normal.policy"] = "1KiB", "drop-newest"
	})
	users := []string{"ann", "bob", "eve", "joe"}
	for _, user := range users {
		d.connect(n, user)
	}
	n.Eventually("all users are connected", func(s *pushdapi.Stats) bool { return s.Service.Users == 4 })
	d.load = func() {
		_, err := n.API.Send(d.Context(), pushdapi.Send{Users: users, Data: fmt.Appendf(nil, `"%02000d"`, 0)})
		d.must(err)
	}
	d.names(health.Delivery, "dropping", "a")
	d.shows(append(d.flags, "status"), "CRITICAL users since", "about 4 of 4 users", "likely cause their queues drop messages")
	response, err := http.Get("http://" + n.PrivateAddr() + "/metrics")
	d.must(err)
	defer response.Body.Close()
	if page, _ := io.ReadAll(response.Body); !strings.Contains(string(page), `pushd_impact_users{application=""} 4`+"\n") || !strings.Contains(string(page), `pushd_impact_ratio{application=""} 1`+"\n") {
		d.Errorf("the metrics lack the incident:\n%s", page)
	}
	d.shows(append(d.flags, "status", "ack", "--reason", "a drill"), "acknowledged about 4 of 4 users")
	d.shows(append(d.flags, "status"), "acknowledged about 4 of 4 users", `"a drill"`)
	d.shows(append(d.flags, "timeline"), "incident began: dropping", "incident acknowledged: dropping, reason: a drill")
}

func drillBackEnd(d *drill) {
	backEnd := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) }))
	d.Cleanup(backEnd.Close)
	secret := filepath.Join(d.TempDir(), "secret")
	d.must(os.WriteFile(secret, []byte("whsec_"+strings.Repeat("abcd", 8)), 0o600))
	d.connect(d.node("a", nil, func(c *testnode.Config) { c.Events.URL, c.Events.SecretFile = backEnd.URL, secret }), "u")
	d.names(health.BackEnds, "backend_failing", "a")
}

func drillStateDirectory(d *drill) {
	d.node("a", nil, func(c *testnode.Config) { d.must(os.WriteFile(filepath.Join(c.StateDir, "recorder"), nil, 0o600)) })
	d.names(health.Operations, pushdapi.ProblemRecorderPaused, "a")
}

func drillCertificate(d *drill) {
	files := tlstest.New(d.T).Issue(d.TempDir(), "a")
	d.node("a", nil, func(c *testnode.Config) {
		c.API.Listen, c.API.Cert, c.API.Key = "127.0.0.1:0", files.Cert, files.Key
	})
	d.must(os.WriteFile(files.Key, []byte("truncated"), 0o600))
	d.names(health.Certificates, "certificate_refused", "a")
}

func drillKeeperFailures(d *drill) {
	k := d.keepers(3, nil)
	k.Stop(2)
	d.names(health.Keepers, "keeper_down", "k3")
	k.Stop(1)
	d.names(health.Keepers, "no_leader", "")
	k.Stop(0)
	d.names(health.Keepers, "keepers_unreachable", "")
}

func drillKeeperHost(d *drill) {
	ca, dir := tlstest.New(d.T), d.TempDir()
	ca.Ago = 40 * time.Minute // in the last quarter of its two hours
	files := ca.Issue(dir, "k1")
	source, err := tlsfile.Open(files, slog.New(slog.DiscardHandler))
	d.must(err)
	k := d.keepers(1, func(_ int, c *testkeeper.Config) {
		c.Wall = func() time.Time { return time.Now().Add(2 * time.Minute) }
		c.Certificates = map[string]*tlsfile.Source{"--api-tls-cert": source}
	})
	d.node("a", k, nil)
	d.names(health.Clocks, "clock_skew", "k1")
	d.names(health.Certificates, "keeper_certificate", "k1")
	// The certificate has to expire while in use, because an expired file is not loaded.
	ca.Ago, ca.Longer = time.Hour-time.Second, 0
	for tries := 0; tries < 100 && time.Until(source.Describe("").Expires) > time.Second; tries++ {
		ca.Issue(dir, "k1")
	}
	d.names(health.Certificates, "keeper_certificate_expired", "k1")
}

func drillKeeperLink(d *drill) {
	wire := testnode.NewWire(d.T, d.keepers(1, nil).Addresses()[0], nil)
	n := d.node("a", nil, func(c *testnode.Config) { c.Keeper.Addresses = []string{wire.Addr().String()} })
	n.Eventually("it has a session", func(s *pushdapi.Stats) bool { return s.Follow.Connected })
	wire.Lead("")
	d.names(health.Keepers, "keeper_lost", "a")
}

func drillKnobDrift(d *drill) {
	k := d.keepers(1, nil)
	d.node("a", k, nil)
	client := k.Client()
	defer client.Close()
	eventually(d.T, func() string { // the knob is known once the node has joined; it acts only after a restart
		set := keeperapi.Txn{Changes: []keeperapi.Assign{{Knob: "stats.closed_max", Scope: keeperapi.Fleet, Value: "500"}}}
		if _, err := client.Txn(d.Context(), keeperapi.TxnRequest{Txn: set}); err != nil {
			return err.Error()
		}
		return ""
	})
	d.names(health.Config, "knob_drift", "a")
}

func drillClonedNode(d *drill) {
	k := d.keepers(1, nil)
	d.node("a", k, nil).Eventually("it has a session", func(s *pushdapi.Stats) bool { return s.Follow.Connected })
	d.node("a", k, nil)
	d.names(health.Nodes, pushdapi.ProblemNameTaken, "a")
}

func withStore(c *testnode.Config) { c.Fleet.Inbox = 1 }

func storeIsReady(s *pushdapi.Stats) bool { return s.Inbox != nil && s.Inbox.Ready }

func drillSecondStore(d *drill) {
	k := d.keepers(1, nil)
	d.node("a", k, withStore).Eventually("the store is ready", storeIsReady)
	d.node("b", k, withStore)
	d.names(health.Store, pushdapi.ProblemSecondStore, "b")
}

func drillFullStore(d *drill) {
	n := d.node("a", nil, func(c *testnode.Config) { c.Fleet.Inbox, c.Knobs["inbox.bytes_max"] = 1, "1MiB" })
	d.publish(n, "stored")
	d.names(health.Store, "store_full", "a")
}

func drillExternalNATS(d *drill) {
	config := func(password string) string { // the gateway may not ask for a forwarder
		return `jetstream: enabled
authorization { users: [{user: gw, password: ` + password + `, permissions: {publish: {deny: "push.w.>"}}}] }`
	}
	nats, k := testnode.StartNATSWith(d.T, config("made-up-word")), d.keepers(1, nil)
	url := strings.Replace(nats.URL, "//", "//gw:made-up-word@", 1)
	d.node("a", k, func(c *testnode.Config) { c.Fleet.NATS, c.Fleet.Inbox = url, 1 })
	d.node("b", k, func(c *testnode.Config) { c.Fleet.NATS = url })
	d.names(health.Store, "store_not_forwarded", "b")
	nats.Reload(config("other"))
	d.names(health.Links, pushdapi.ProblemNATSUnreachable, "a,b")
	d.names(health.Store, pushdapi.ProblemStoreUnavailable, "a,b")
}

func TestStatusSaysThatATokenIsMissing(t *testing.T) {
	t.Parallel()
	d := &drill{T: t}
	k := d.keepers(1, nil)
	root := keeperapi.NewClient([]string{k.Configs[0].Socket}, keeperapi.ClientOptions{Timeout: time.Minute})
	defer root.Close()
	_, err := root.SetToken(t.Context(), keeperapi.TokenRequest{TokenSet: keeperapi.TokenSet{Name: "ops", Role: keeperapi.RoleRead, Hash: keeperapi.HashToken("secret")}})
	d.must(err)
	node := "http://" + d.node("a", nil, func(c *testnode.Config) { c.API.Listen = "127.0.0.1:0" }).APIAddr()
	wrong := filepath.Join(t.TempDir(), "token")
	d.must(os.WriteFile(wrong, []byte("wrong"), 0o600))
	hangsUp := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer hangsUp.Close()

	f := func(wantExit int, want string, flags ...string) {
		t.Helper()
		eventually(t, func() string {
			out, errs, exit := run(t, time.Now, append([]string{"--timeout", "1s", "status"}, flags...)...)
			if text := strings.Join(strings.Fields(out+errs), " "); exit != wantExit || !strings.Contains(text, want) || strings.Contains(text, "CRITICAL") {
				return fmt.Sprintf("%v: exit %d; want %q in\n%s%s", flags, exit, want, out, errs)
			}
			return ""
		})
	}
	keeper := k.Addresses()[0]
	f(app.ExitFailed, "a token is needed", "--keeper", keeper)
	f(app.ExitFailed, "a token is needed", "--keeper", hangsUp.URL+","+keeper)
	f(app.ExitPartial, "no token was given; pass one with --token-file or PUSHCTL_TOKEN", "--node", node)
	f(app.ExitPartial, "0 of 1 ready; 1 not seen", "--node", node)
	f(app.ExitPartial, "the token is unknown", "--node", node, "--token-file", wrong)
	f(app.ExitPartial, "NOT SEEN the keepers: a token is needed", "--node", node, "--keeper", keeper)
}
