package canary

import (
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func TestNewProblemStopsARollout(t *testing.T) {
	problems := func(codes string) (all []keeperapi.Problem) {
		for code := range strings.FieldsSeq(codes) {
			all = append(all, keeperapi.Problem{Code: code, Message: "text", Seconds: problemLastsSeconds})
		}
		return all
	}
	with := func(changed bool, before, now string, others ...string) Node {
		n := node(changed, 0, 0, 200, others...)
		n.ProblemsBefore, n.Problems = problems(before), problems(now)
		return n
	}
	f := func(what, want string, nodes ...Node) {
		t.Helper()
		v := Judge(nodes)
		got := v.Harm
		if got == "" && v.Obscured {
			got = "wait"
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", what, got, want)
		}
	}
	const stop = "new problem listener_failing: text"
	failing, healthy := with(true, "", "listener_failing"), with(false, "", "")
	young := with(true, "", "listener_failing")
	young.Problems[0].Seconds--
	f("a single node", stop, failing)
	f("only the changed node", stop, failing, healthy)
	f("another node has another problem", stop, failing, with(false, "", "memory_low stalled"))
	f("another node has it too", "", failing, healthy, with(false, "", "listener_failing"))
	f("only an unchanged node", "", with(true, "", ""), with(false, "", "listener_failing"))
	f("the node had it before", "", with(true, "listener_failing", "listener_failing"), healthy)
	f("a repair lets the waiting users in", "", with(true, "connections_full", "logins_waiting"), healthy)
	f("any other problem", "new problem token_keys_failing: text", with(true, "", "knob_drift token_keys_failing"), healthy)
	f("it may pass", "wait", young, healthy)
	f("a busy machine", "", with(true, "", "cpu_throttled stalled cpu_short loop_silent link_slow store_slow"), healthy)
	f("a busy machine fails its checks", "wait", with(true, "", "listener_failing stalled"), healthy)
	f("another node has failed", "", with(true, "", "link_down store_degraded keeper_lost"))
	f("only where another rollout is", "wait", with(true, "", "listener_failing", "ro2"), with(true, "", ""))
	f("a wider harmless rollout", stop, with(true, "", "listener_failing", "ro2"), with(false, "", "", "ro2"))
}

func TestResultOfAnIdleFleet(t *testing.T) {
	if got := Unjudged(0, time.Minute); !strings.Contains(got, "not tested") {
		t.Errorf("got %q", got)
	}
}
