//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/impact"
	"github.com/pushfleet/pushfleet/internal/testsupport/testacme"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

// regulars are 30 users on each node, who log in again every two seconds.
type regulars struct {
	*joined
	admitted [90]atomic.Bool // at the last attempt
	refusals [3]atomic.Int64 // by node
}

func startRegulars(t *testing.T) *regulars {
	v := &regulars{joined: startJoined(t, nil)}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	t.Cleanup(func() {
		stop()
		running.Wait()
		v.endSuccessors("n1", "n2", "n3")
	})
	for i := range v.admitted {
		token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": userName(i), "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()}).SignedString(v.key)
		running.Go(func() {
			for ctx.Err() == nil {
				visit, leave := context.WithCancel(ctx)
				request, _ := http.NewRequestWithContext(visit, http.MethodGet, "http://"+v.nodes[i%3].addr+"/connect?token="+token, nil)
				r, err := http.DefaultTransport.RoundTrip(request) // a login may wait while the store changes its leader
				time.AfterFunc(2*time.Second, leave)
				if err == nil {
					v.admitted[i].Store(r.StatusCode == http.StatusOK)
					if r.StatusCode == http.StatusUnauthorized {
						v.refusals[i%3].Add(1)
					}
					_, _ = io.Copy(io.Discard, r.Body)
					r.Body.Close()
				}
				<-visit.Done()
			}
		})
	}
	v.allAreAdmitted()
	testlan.Eventually(t, "the nodes count their users", func() bool {
		return !slices.ContainsFunc(v.nodes, func(n *node) bool { return unserved(n).Of < 25 })
	})
	// A rollout skips the nodes on which the keepers know of no users, and a node reports every two seconds.
	reported := keeperapi.TimeOf(time.Now().Add(2 * time.Second))
	testlan.Eventually(t, "the keepers know of the users", func() bool {
		var nodes []keeperapi.NodeInfo
		out, _ := v.try("", "nodes", "-o", "json")
		return json.Unmarshal([]byte(out), &nodes) == nil && !slices.ContainsFunc(nodes, func(n keeperapi.NodeInfo) bool { return n.Seen < reported })
	})
	return v
}

func unserved(n *node) (h keeperapi.Harm) {
	if s := n.stats(); s != nil {
		for _, h := range impact.Harms(s) {
			if h.Kind == keeperapi.HarmUnserved && h.App == "" {
				return h
			}
		}
	}
	return h
}

func (v *regulars) allAreAdmitted() {
	v.t.Helper()
	testlan.Eventually(v.t, "all users are logged in", func() bool {
		for i := range v.admitted {
			if !v.admitted[i].Load() {
				return false
			}
		}
		return true
	})
}

func (v *regulars) refusingNodes() (count int) {
	for i := range v.refusals {
		count += int(min(1, v.refusals[i].Load()))
	}
	return count
}

// undoneWhole starts a rollout of a file with a harmful line, calls midway once users are refused, and expects that
// only the first node has refused any, and that nothing of the file remains.
func (v *regulars) undoneWhole(harmful string, midway func()) {
	before := v.do("", "config", "export")
	file := v.file(v.home+"/fleet.toml", "[tokens.new]\nrole = 'read'\n['zone=later']\ngc.percent = 90\n[fleet]\nqueue.messages_max = 777\n"+harmful)
	var started keeperapi.Answer
	if err := json.Unmarshal([]byte(v.do("", "apply", file, "--plan", "1,all", "--soak", "40s", "--no-wait", "-o", "json")), &started); err != nil {
		v.t.Fatal(err)
	}
	testlan.Eventually(v.t, "the first node refuses users", func() bool { return v.refusingNodes() > 0 })
	midway()
	var r keeperapi.RolloutInfo
	testwait.For(2*testlan.Patience).Every(time.Second).Until(v.t, "the rollout ends", func() bool {
		out, _ := v.try("", "knob", "rollout", "status", started.Rollout, "-o", "json")
		return json.Unmarshal([]byte(out), &r) == nil && r.Phase != keeperapi.PhaseRunning
	})
	if r.Phase != keeperapi.PhaseBroke || r.Step != 0 || !strings.Contains(r.EndWhy, "--intended") || v.refusingNodes() != 1 {
		v.t.Fatalf("the rollout is %s at step %d, and %d nodes have refused users: %s", r.Phase, r.Step, v.refusingNodes(), r.EndWhy)
	}
	v.allAreAdmitted()
	if after := v.do("", "config", "export"); after != before {
		v.t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
	for _, n := range v.nodes {
		testlan.Eventually(v.t, n.id+" has its earlier knobs", func() bool {
			k, err := n.api.Knob(v.t.Context(), "queue.messages_max")
			return err == nil && k.Value == k.Default
		})
	}
}

func TestFileWithAWrongTokenKeyIsUndone(t *testing.T) {
	v := startRegulars(t)
	v.file(v.home+"/wrong.key", "not the secret of the back end's tokens")
	v.undoneWhole("config.token_secret = { file = 'wrong.key' }", func() {})
}

// The new leader finds the users hurt already, and must not take that for their usual state.
func TestHarmfulFileIsUndoneByTheNextLeader(t *testing.T) {
	v := startRegulars(t)
	var s keeperapi.Status
	if err := json.Unmarshal([]byte(v.do("", "keeper", "status", "-o", "json")), &s); err != nil {
		t.Fatal(err)
	}
	v.undoneWhole("auth.jwt.issuer = 'somebody else'", func() {
		testlan.Eventually(t, "the node reports the harm", func() bool {
			return slices.ContainsFunc(v.nodes, func(n *node) bool { return unserved(n).Part > 20 })
		})
		v.keepers[v.nodes[slices.IndexFunc(v.nodes, func(n *node) bool { return n.id == s.LeaderID })]].Kill()
	})
}

func TestSettingsAreRolledOutInSteps(t *testing.T) {
	v := startRegulars(t)
	switched := func() (count int) {
		for _, n := range v.nodes {
			if s := n.stats(); s != nil && s.Settings["--presence-groups"] == "room:*" {
				count++
			}
		}
		return count
	}
	file := v.file(v.home+"/change.toml", "presence.groups = ['room:*']")
	v.do("", "config", "set", "settings", file, "--merge", "--plan", "1,all", "--soak", "10s", "--no-wait")
	testlan.Eventually(t, "one node serves with the settings", func() bool { return switched() == 1 })
	if out := v.do("", "knob", "rollout", "watch"); !strings.Contains(out, "done in") || switched() != 3 || v.refusingNodes() > 0 {
		t.Errorf("%d nodes have switched:\n%s", switched(), out)
	}
}

// The keepers' certificates are no part of the file, so they make no difference, and --prune leaves them.
func TestFileAddsADomain(t *testing.T) {
	j := newJoined(t, nil)
	defer j.endSuccessors("n1")
	pebble := testacme.Start(t, "10.77.0.1", 443)
	pebble.Resolve(j.lan.Addr("n1"))
	j.nodes = []*node{j.setUp("n1", "init")}
	j.healthy()
	files := []string{"apply", "--prune", j.file(j.home+"/fleet.toml", j.do("", "config", "export")),
		j.file(j.home+"/domain.toml", fmt.Sprintf("[domains.%q]\ndirectory = %q\nca = { file = %q }", testacme.Domain, pebble.Directory, pebble.CAFile))}
	j.do("", files...)
	j.https(pebble, "n1", "/ready", "HTTP/1.1 200")
	j.do("", append(files, "--check")...)
	exported := j.do("", "config", "export")
	j.do("", "apply", "--prune", "--check", j.file(j.home+"/again.toml", exported))
	if strings.Contains(exported, "certificates") || strings.Contains(exported, "init@") || pebble.Issued.Load() != 1 {
		t.Errorf("%d certificates were ordered for:\n%s", pebble.Issued.Load(), exported)
	}
}
