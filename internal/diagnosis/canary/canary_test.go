package canary

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/chance"
)

func node(changed bool, before, now, users float64, others ...string) Node {
	harms := func(part float64) []keeperapi.Harm {
		return []keeperapi.Harm{{Kind: keeperapi.HarmUnserved, Share: chance.Share{Part: part, Of: users}, Text: "lose messages"}}
	}
	return Node{Name: "gw", Changed: changed, Others: others, Before: harms(before), Now: harms(now)}
}

func TestJudge(t *testing.T) {
	f := func(what, want string, nodes ...Node) {
		t.Helper()
		v := Judge(nodes)
		got := v.Harm
		if v.Obscured {
			got += "obscured"
		}
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", what, got, want)
		}
	}
	healthy := node(false, 1, 1, 200)
	f("harm", "52 of 200 users lose messages (26 %, other nodes 0.5 %)", node(true, 1, 52, 200), healthy)
	f("a single node", "10 of 200 users lose messages (5 %, before 0.5 %)", node(true, 1, 10, 200))
	f("the other node is empty", "52 of", node(true, 1, 52, 200), node(false, 0, 0, 0))
	f("all nodes share the harm", "", node(true, 1, 52, 200), node(false, 1, 45, 200))
	f("the node had the harm before", "", node(true, 50, 55, 200), healthy)
	f("two users", "", node(true, 0, 2, 2))
	f("a small difference among very many", "", node(true, 1e3, 1e4, 1e6), node(false, 1e3, 1e3, 1e6))
	f("another rollout on other nodes", "", node(true, 1, 1, 200), node(false, 1, 52, 200, "ro2"))
	f("harm only where another rollout is", "obscured", node(true, 1, 52, 200, "ro2"), node(true, 1, 1, 200), healthy)
	f("harm wherever another rollout is", "obscured", node(true, 1, 90, 200, "ro2"), node(false, 1, 85, 200, "ro2"), healthy, healthy)
	f("a wider harmless rollout", "52 of", node(true, 1, 52, 200, "ro2"), node(false, 1, 1, 200, "ro2"), healthy)
	f("a narrower harmless rollout", "104 of", node(true, 1, 52, 200, "ro2"), node(true, 1, 52, 200), healthy)
	f("the nodes do not tell them apart", "52 of", node(true, 1, 52, 200, "ro2"), healthy)
}

// Up to 1 % of the users are unserved anyway. A step of a minute has about three independent observations of them.
func TestRandomRollouts(t *testing.T) {
	const rollouts, users = 500, 300
	r := rand.New(rand.NewPCG(1, 1))
	undone := func(harmed float64) (count int) {
		for range rollouts {
			usual := 0.01 * r.Float64()
			draw := func() (unserved float64) {
				for range users {
					if r.Float64() < usual {
						unserved++
					}
				}
				return unserved
			}
			before := max(draw(), (draw()+draw()+draw())/3)
			for range 3 {
				if Judge([]Node{node(true, before, draw()+harmed, users), node(false, 0, draw(), users), node(false, 0, draw(), users)}).Harm != "" {
					count++
					break
				}
			}
		}
		return count
	}
	if harmless, harmful := undone(0), undone(0.05*users); harmless > 1 || harmful < 0.99*rollouts {
		t.Errorf("of %d rollouts each, %d harmless and %d harmful ones are undone", rollouts, harmless, harmful)
	}
}

func TestResultSaysIfItProvesNothing(t *testing.T) {
	if few, brief, fine := Unjudged(7, time.Minute), Unjudged(500, time.Second), Unjudged(500, time.Minute); !strings.Contains(few, "too few users") || brief == "" || fine != "" {
		t.Errorf("got %q, %q and %q", few, brief, fine)
	}
}

func TestUserOnSeveralNodesCountsOnce(t *testing.T) {
	n := node(true, 0, 4, 5)
	n.Now[0].Users = []uint32{1, 2, 3, 4, 5}
	n.Now[0].Victims = []uint32{1, 2, 3, 4}
	if v := Judge([]Node{n, n, n}); v.Users != 5 || !strings.HasPrefix(v.Harm, "4 of 5 users") {
		t.Errorf("got %+v", v)
	}
}

// Four new users behind one address count as one.
func TestRefusedLoginsAreEvidenceAmongFewUsers(t *testing.T) {
	n := node(true, 0, 1, 2)
	n.Now = append(n.Now, keeperapi.Harm{Kind: keeperapi.HarmLogins, Share: chance.Share{Part: 4, Of: 5}, Text: "are refused"})
	if v := Judge([]Node{n}); !strings.HasPrefix(v.Harm, "4 of 5 logins are refused") {
		t.Errorf("got %+v", v)
	}
}

func TestPollerOnThreeNodesIsOneSample(t *testing.T) {
	n := node(true, 0.5, 3, 40)
	for user := range uint32(40) {
		n.Now[0].Users = append(n.Now[0].Users, user)
	}
	n.Now[0].Victims = n.Now[0].Users[:3]
	if v := Judge([]Node{n, n, n}); v.Harm != "" {
		t.Errorf("got %q", v.Harm)
	}
}

// A report reaches any node, so the unchanged nodes are no control.
func TestReportsStopARolloutAlthoughAllNodesHaveThem(t *testing.T) {
	now := []keeperapi.Harm{{Kind: keeperapi.HarmReported, Share: chance.Share{Part: 20, Of: 200}, Text: "report that they cannot connect"}}
	if v := Judge([]Node{{Changed: true, Now: now}, {Now: now}}); !strings.HasPrefix(v.Harm, "20 of 200 users report") {
		t.Errorf("got %+v", v)
	}
	if v := Judge([]Node{{Changed: true, Before: now, Now: now}}); v.Harm != "" {
		t.Errorf("with reports from before the rollout: %+v", v)
	}
}

func TestRolloutComparesTheTimeToHandled(t *testing.T) {
	changed, other := node(true, 1, 1, 200), node(false, 1, 1, 200)
	changed.Now[0].HandledSeconds, other.Now[0].HandledSeconds = 0.25, 0.012
	if got := Judge([]Node{changed, other}).Compared; !strings.HasSuffix(got, "; handled in 250 ms, other nodes 12 ms") {
		t.Error(got)
	}
}
