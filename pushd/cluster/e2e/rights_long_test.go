//go:build e2e && long

package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrights"
)

// rightsHosts is three hosts and a gateway.
type rightsHosts struct {
	*joined
	random   *rand.Rand
	token    string // lets a gateway join
	gateway  atomic.Pointer[node]
	launched int
}

// TestRightsFollowTheModelOnHosts plays the stories of package testrights through the JavaScript library, for RIGHTS_FOR (10m).
func TestRightsFollowTheModelOnHosts(t *testing.T) {
	const seedsTogether = 40
	duration, err := time.ParseDuration(cmp.Or(os.Getenv("RIGHTS_FOR"), "10m"))
	if err != nil {
		t.Fatal("RIGHTS_FOR: ", err)
	}
	if out, err := exec.Command("npm", "--prefix", "../../../clients/js", "run", "build").CombinedOutput(); err != nil {
		t.Fatalf("npm run build: %v\n%s", err, out)
	}
	seed := testlan.Seed(t) % (1 << 40)
	h := &rightsHosts{random: rand.New(rand.NewPCG(seed, 2)),
		joined: startJoined(t, append(rolesFlags(), "--knob", fmt.Sprint("inbox.messages_max=", testrights.MessagesMax)))}
	h.token = h.do("", "invite", "--gateway")
	h.replaceGateway(nil)()

	issuers := h.shippedSigners(t)
	faults := []testrights.Fault{{Name: "a cut", Begin: h.cut}, {Name: "a new gateway", Begin: h.replaceGateway}, testrights.Restore,
		{Name: "a restart", Begin: h.restart(func(p *testlan.Process) { p.Term(t) })}, {Name: "a crash", Begin: h.restart((*testlan.Process).Kill)}}
	for round, began := 0, time.Now(); time.Since(began) < duration && !t.Failed(); round++ {
		pages := startLibraryScript(t)
		testrights.Run(t, testrights.Config{Nodes: h.all, Key: h.key, Issuers: issuers, Patience: time.Minute,
			NewClient: func(app testrights.App) testrights.Client { return pages.newDevice(t.Context(), app) },
		}, seed+uint64(round*seedsTogether), seedsTogether, faults[round%len(faults)])
		pages.stop()
	}
}

func (h *rightsHosts) shippedSigners(t *testing.T) []testrights.Issuer {
	key, script := filepath.Join(h.home, "key"), startLibraryScript(t)
	output := func(args ...string) (string, error) {
		out, err := exec.Command(args[0], args[1:]...).Output()
		return strings.TrimSpace(string(out)), err
	}
	pushctl := func(g testrights.Grant) (string, error) {
		if g.Join != "" {
			return output(h.program("pushctl"), "token", "--key", key, "--sub", g.User, "--join", g.Join)
		}
		groups, _ := json.Marshal(append([]string{}, g.Groups...)) // strings cannot fail
		return output(h.program("pushctl"), "token", "--key", key, "--sub", g.User, "--claim", "groups="+string(groups))
	}
	return []testrights.Issuer{
		{Name: "pushctl", Sign: pushctl},
		{Name: "the JavaScript library", Sign: func(g testrights.Grant) (string, error) {
			return script.call(t.Context(), scriptLine{Type: "sign", Text: string(h.key), Grant: &g})
		}},
		{Name: "the Python example", Sign: func(g testrights.Grant) (string, error) {
			if g.Join != "" || len(g.Groups) > 0 { // it has neither claim
				return pushctl(g)
			}
			const program = "import sys; sys.path.append('../../../examples/python'); import pushfleet; print(pushfleet.sign_token(sys.argv[1].encode(), sys.argv[2]))"
			return output("python3", "-B", "-c", program, string(h.key), g.User)
		}},
	}
}

func rightsNodeOf(n *node) testrights.Node {
	return testrights.Node{Name: n.id, Address: n.addr, API: n.api}
}

func (h *rightsHosts) all() (nodes []testrights.Node) {
	for _, n := range append(slices.Clone(h.nodes), h.gateway.Load()) {
		nodes = append(nodes, rightsNodeOf(n))
	}
	return nodes
}

// awaitAll waits until each node serves, and reaches the others.
func (h *rightsHosts) awaitAll() {
	for _, n := range append(slices.Clone(h.nodes), h.gateway.Load()) {
		testlan.Eventually(h.t, n.id+" reaches the fleet", func() bool { return testrights.ReachesFleet(h.t.Context(), n.api, len(h.nodes)) })
	}
}

// cut separates a host from the other nodes, but not from its clients.
func (h *rightsHosts) cut(away func(testrights.Node)) (end func()) {
	n := h.nodes[h.random.IntN(len(h.nodes))]
	away(rightsNodeOf(n))
	eachLink := func(change func(from, to string)) {
		for _, other := range h.all() {
			if other.Name != n.id {
				change(n.id, other.Name)
				change(other.Name, n.id)
			}
		}
	}
	eachLink(h.lan.Cut)
	return func() {
		eachLink(h.lan.Join)
		h.awaitAll()
	}
}

func (h *rightsHosts) restart(stop func(*testlan.Process)) func(func(testrights.Node)) func() {
	return func(away func(testrights.Node)) func() {
		n := h.nodes[h.random.IntN(len(h.nodes))]
		away(rightsNodeOf(n))
		stop(n.proc)
		return func() {
			n.run()
			h.awaitAll()
		}
	}
}

// replaceGateway starts a new gateway, which clients try before it is ready.
func (h *rightsHosts) replaceGateway(func(testrights.Node)) (end func()) {
	if old := h.gateway.Load(); old != nil {
		old.proc.Term(h.t)
	}
	h.launched++
	host := fmt.Sprint("g", h.launched)
	h.lan.Host(host)
	h.gateway.Store(h.launch(h.token, []string{host})[0])
	return h.awaitAll
}
