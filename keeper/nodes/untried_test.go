package nodes

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/chance"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// stage runs one rollout with a soak time of 40 s through the real state, on virtual time.
type stage struct {
	*testing.T
	d     *Sessions
	now   keeperapi.Time
	order []string // in which the rollout reaches the nodes
	users []float64
	id    string
	log   []string // the seconds of its steps and of its end
}

const stageStart keeperapi.Time = 1_000_000

func newStage(t *testing.T, steps string, users ...float64) *stage {
	s := &stage{T: t, now: stageStart, users: users}
	s.d = &Sessions{cfg: Config{State: state.New(), Now: func() keeperapi.Time { return s.now }}}
	schema := keeperapi.Schema{{Name: "tap.on", Type: "bool", Default: "off", Values: []string{"off", "on"}}}
	for i := range users {
		s.apply(state.Command{Op: state.OpJoin, Body: keeperapi.Join{ID: fmt.Sprint("gw-", i), Schema: schema.Hash(), Definition: schema, LeaseMS: 3_600_000}})
	}
	s.order = s.d.cfg.State.WouldReach(keeperapi.Rollout{Scope: keeperapi.Fleet, Values: map[string]string{"tap.on": "on"}, Steps: []string{"all"}}, 0, s.now)
	start := keeperapi.RolloutStart{Changes: []keeperapi.Assign{{Knob: "tap.on", Scope: keeperapi.Fleet, Value: "on"}}, Steps: strings.Split(steps, ","), SoakMS: 40_000}
	start.Steps = plan(&start, s.seen(), s.d.cfg.State, s.now)
	if !IsPlanOf(start.Steps, strings.Split(steps, ",")) {
		t.Errorf("the plan %v is not recognized as one of %s", start.Steps, steps)
	}
	s.id = s.apply(state.Command{Op: state.OpRolloutStart, Body: start}).Rollout
	return s
}

func (s *stage) apply(c state.Command) (r keeperapi.Result) {
	s.Helper()
	c.At = s.now
	text, err := state.Encode(c)
	if err != nil || json.Unmarshal(s.d.cfg.State.Apply(0, text), &r) != nil || r.Error != nil {
		s.Fatal(c.Op, err, r.Error)
	}
	return r
}

// seen reports no harms for a negative number of users.
func (s *stage) seen() map[string]Seen {
	all := map[string]Seen{}
	for i, id := range s.order {
		one := Seen{Applied: 1 << 30}
		if s.users[i] >= 0 {
			one.Harms = []keeperapi.Harm{{Kind: keeperapi.HarmUnserved, Share: chance.Share{Of: s.users[i]}}}
		}
		all[id] = one
	}
	return all
}

func (s *stage) run(seconds int) *stage {
	for ; seconds > 0; seconds-- {
		r, _ := s.d.cfg.State.Rollout(s.id)
		if r.Phase != keeperapi.PhaseRunning {
			break
		}
		s.now += 1000
		l, seen, all := s.d.look(r, s.seen()), s.seen(), s.d.cfg.State.Rollouts()
		s.d.trials.prune(all)
		s.d.trials.judge(&l, all, s.d.cfg.State.Nodes(), seen)
		s.d.trials.followUsers(&l, seen, s.d.cfg.State)
		c, act := commandFor(&r, decide(l))
		if !act {
			continue
		}
		s.apply(c)
		r, _ = s.d.cfg.State.Rollout(s.id)
		event := r.Steps[r.Step]
		if r.EndedUntried() {
			event = "untried"
		} else if r.Phase != keeperapi.PhaseRunning {
			event = string(r.Phase)
		}
		s.log = append(s.log, fmt.Sprintf("%s at %d", event, (s.now-stageStart)/1000))
	}
	return s
}

func (s *stage) leave() *stage {
	s.apply(state.Command{Op: state.OpLeave, Body: keeperapi.Leave{ID: s.order[0]}})
	return s
}

func (s *stage) expect(want string) {
	s.Helper()
	if got := strings.Join(s.run(600).log, ", "); got != want {
		s.Errorf("with %v users: got %q, want %q", s.users, got, want)
	}
}

func TestRolloutPrefersNodesWithUsers(t *testing.T) {
	newStage(t, "1,all", 25, 25, 25).expect("all at 40, done at 80")
	newStage(t, "1,10%,all", 25, 25, 25).expect("10% at 40, all at 41, done at 81")
	newStage(t, "1,all", 0, 0, 25, 25, 25).expect("all at 40, done at 80")
	newStage(t, "1,50%,all", 0, 25, 25, 25).expect("all at 40, done at 80")
	newStage(t, "1,all", 0, 0, 25).expect("done at 40")
	newStage(t, "1,all", -1, 25, 25).expect("all at 40, done at 80")
}

func TestIdleFleetCanBeChanged(t *testing.T) {
	newStage(t, "1,all", 0, 5, 5).expect("all at 40, done at 80")
	s := newStage(t, "1,all", 0, 0, 0)
	s.expect("all at 40, done at 80")
	info := keeperapi.RolloutInfo{Rollout: keeperapi.Rollout{ID: s.id}}
	if s.d.DescribeUsers(&info); !strings.Contains(info.Unjudged, "not tested") {
		t.Errorf("got %q", info.Unjudged)
	}
}

func TestStepThatNoUserHasTriedDoesNotPass(t *testing.T) {
	newStage(t, "1,all", 25, 25, 25).run(5).leave().expect("untried at 6")
	newStage(t, "1,10%,all", 25, 25, 25).run(5).leave().expect("10% at 40, all at 81, done at 121")
	newStage(t, "1,all", 25, 25).run(5).leave().expect("all at 40, done at 81")
	newStage(t, "1,all", 25, -1, -1).run(5).leave().expect("untried at 6")

	drained := newStage(t, "1,all", 25, 25, 25).run(5)
	drained.users[0] = 0
	drained.expect("untried at 40")

	refilled := newStage(t, "1,all", 25, 25, 25).run(5)
	refilled.users[0] = 0
	refilled.run(20).users[0] = 25
	refilled.expect("all at 66, done at 106")
}

func TestNewLeaderDoesNotRepeatTheSoak(t *testing.T) {
	s := newStage(t, "1,all", 25, 25, 25).run(30)
	s.d.trials.byRollout = nil
	s.expect("all at 40, done at 80")
}

func TestIncidentIsTheReferenceOnlyWhileItLasts(t *testing.T) {
	var d Sessions
	all := []keeperapi.Rollout{{ID: "ro1", Phase: keeperapi.PhaseRunning, Nodes: []string{"gw"}, SoakMS: 60_000}}
	f := func(unserved float64, incident, harmful, unjudged bool) {
		t.Helper()
		l := look{now: 1, rollout: all[0]}
		harms := []keeperapi.Harm{{Kind: keeperapi.HarmUnserved, Share: chance.Share{Part: unserved, Of: 200}, Incident: incident}}
		d.trials.prune(all)
		d.trials.judge(&l, all, []keeperapi.Node{{ID: "gw"}}, map[string]Seen{"gw": {Harms: harms}})
		info := keeperapi.RolloutInfo{Rollout: all[0]}
		if d.DescribeUsers(&info); (l.users.Harm != "") != harmful || (info.Unjudged != "") != unjudged {
			t.Errorf("with %v unserved users: got %+v and %q", unserved, l.users, info.Unjudged)
		}
	}
	f(77, true, false, true)
	f(60, true, false, true)
	f(1, false, false, false)
	f(30, true, true, false)
}

func TestRolloutDoesNotStartWithAnEmptyNode(t *testing.T) {
	s := newStage(t, "1,all", 0, 0, 25, 25, 25)
	if r, _ := s.d.cfg.State.Rollout(s.id); len(r.Nodes) != 3 {
		t.Errorf("the first step reaches %v, want the two empty nodes and one with users", r.Nodes)
	}
}
