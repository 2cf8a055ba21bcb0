package impact

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// node builds one step of a node.
type node struct{ Reading }

func nodeWith(name string, connections, users uint32) node {
	n := node{Reading{Node: name}}
	return n.with(key{Kind: kindConnections}, connections, 0).with(key{Kind: kindOnline}, users, users)
}

func (n node) with(k key, count, users uint32) node {
	n.Series = append(slices.Clone(n.Series), pushdapi.Series{SeriesKey: k, Counts: pushdapi.Numbers{count}, Users: sketchOf(float64(users))})
	return n
}

func (n node) withApp(app string, users uint32) node {
	return n.with(key{Kind: kindConnections, App: app}, users, 0).with(key{Kind: kindOnline, App: app}, users, users)
}

// expect runs some steps, and compares the incidents after the last with a pattern.
func (r *replay) expect(t *testing.T, steps int, pattern string, nodes ...node) *pushdapi.Impact {
	t.Helper()
	var step []Reading
	for _, n := range nodes {
		step = append(step, n.Reading)
	}
	got := r.run(slices.Repeat(recording{step}, steps))
	if text := describe(got.Incidents); !regexp.MustCompile(pattern).MatchString(text) {
		t.Fatalf("got %q, want %s", text, pattern)
	}
	return got
}

const none = `^$`

var refused = key{Kind: pushdapi.RequestSubscribe, Reason: "forbidden"}

func TestUsersWithoutTheirRoomCountUntilTheyAreServed(t *testing.T) {
	r, base := newReplay(), nodeWith("gw-1", 40, 40)
	r.expect(t, 20, none, base)
	r.expect(t, 1, `^critical subscribes_refused: about 24 of 40 users`, base.with(refused, 24, 24))
	othersSucceed := base.with(key{Kind: pushdapi.RequestSubscribe}, 5, 0).with(key{Kind: pushdapi.RequestConnect}, 5, 0)
	r.expect(t, 600, `about 24 of 40 users.*have not been served since`, othersSucceed.with(refused, 0, 24))
	r.expect(t, 1, `^critical subscribes_refused: about 4 of 40`, othersSucceed.with(refused, 0, 4))
	r.expect(t, 1, none, othersSucceed)
}

func TestUsersCountOnceWhateverTheirConnections(t *testing.T) {
	leaking := func(name string, connections uint32) node {
		return nodeWith(name, connections, 60).with(refused, 30, 30)
	}
	newReplay().expect(t, 3, `about 30 of 60 users`, leaking("gw-1", 156))
	newReplay().expect(t, 3, `about 30 of 60 users`, leaking("gw-1", 70), leaking("gw-2", 90), leaking("gw-3", 60))
}

func TestSeverityFollowsTheApplicationsOwnShare(t *testing.T) {
	base := nodeWith("gw-1", 10_012, 10_012).withApp("big", 10_000).withApp("small", 6).with(key{Kind: kindPublished}, 5000, 0).
		with(key{Kind: kindPublished, App: "big"}, 5000, 0).with(key{Kind: pushdapi.RequestPublish, Part: "big"}, 5000, 0)
	f := func(failure key, count, users uint32, pattern string) {
		t.Helper()
		r := newReplay()
		r.expect(t, 20, none, base)
		r.expect(t, 5, pattern, base.with(failure, count, users))
	}
	f(key{Kind: pushdapi.RequestDeliver, App: "small", Reason: "overflow"}, 6, 6, `^critical dropping: about 6 of 6 users`)
	f(key{Kind: pushdapi.RequestDeliver, Reason: "overflow"}, 6, 6, `^critical dropping: about 6 of 6 users`) // those without an application
	f(key{Kind: pushdapi.RequestPublish, App: "small", Part: "small", Reason: "scope"}, 10, 0, `^critical publishes_refused`)
}

func TestFailuresAreJudgedByFixedShares(t *testing.T) {
	f := func(failure key, below, above uint32) {
		t.Helper()
		r, base := newReplay(), nodeWith("gw-1", 1000, 1000).with(key{Kind: pushdapi.RequestConnect}, 5, 0)
		for users := range below { // a slow rise must not become usual
			r.expect(t, 4, none, base.with(failure, users, users))
		}
		r.expect(t, 5, `^warning `, base.with(failure, above, above))
		r.expect(t, 120, `^warning `, base.with(failure, above, above))
		r.expect(t, 12, `^critical `, base.with(failure, 400, 400))
		r.expect(t, 12, none, base.with(failure, 30, 30))
	}
	f(refused, 50, 55)
	f(key{Kind: pushdapi.RequestConnect, Reason: "signature"}, 50, 55)
	f(key{Kind: pushdapi.RequestLate, Reason: "ping"}, 100, 110)
}

func TestAcknowledgedIncidentStaysListedAndReturnsIfItGrows(t *testing.T) {
	r, base := newReplay(), nodeWith("gw-1", 50, 50)
	r.expect(t, 20, `about 15 of 50`, base.with(refused, 1, 15))
	r.state, _ = r.state.Acknowledge(pushdapi.Acknowledgement{Reason: "ticket 311"}, "maria", r.now)
	r.restart(t)
	got := r.expect(t, int(2*forgetTime/Step/100), none, base.with(refused, 0, 17)).Acknowledged
	if len(got) != 1 || got[0].Users != 17 || got[0].Ack.By != "maria" || got[0].Ack.Reason != "ticket 311" {
		t.Fatalf("got %+v", got)
	}
	before := r.state
	if got := r.expect(t, 1, `about 25 of 50`, base.with(refused, 8, 25)); got.Acknowledged != nil || got.Incidents[0].Ack != nil {
		t.Fatalf("got %+v", got)
	}
	if begun, _ := r.state.Changes(before); len(begun) != 1 {
		t.Errorf("the timeline gets %+v", begun)
	}
	r.state, _ = r.state.Acknowledge(pushdapi.Acknowledgement{}, "maria", r.now)
	if got := r.expect(t, 1, none, base).Acknowledged; got != nil {
		t.Errorf("after the recovery: %+v", got)
	}
}

func TestMissingUsersBecomeUsualADayAfterTheAcknowledgement(t *testing.T) {
	r, drill := newReplay(), load(t, "balancer-refuses")
	r.run(load(t, "wrong-key")[:endStep])
	r.state, _ = r.state.Acknowledge(pushdapi.Acknowledgement{}, "maria", r.now)
	if got := r.run(slices.Repeat(drill[endStep-6:endStep], 10)); got.Acknowledged == nil {
		t.Fatal("the incident is no longer listed")
	}
	r.now = r.now.Add(forgetTime)
	if got := r.run(slices.Repeat(drill[endStep-6:endStep], 10)); got.Acknowledged != nil || got.Incidents != nil {
		t.Errorf("got %+v", got)
	}
}

// The groups had a tenth of the messages, and two thirds of the deliveries.
func TestRenamedGroupsAndASilentBackEndAreNotices(t *testing.T) {
	traffic := func(published, delivered uint32) node {
		return nodeWith("gw-1", 40, 40).with(key{Kind: kindPublished}, published, 0).with(key{Kind: kindDelivered}, delivered, 0)
	}
	for _, absent := range []uint32{0, 30} {
		r := newReplay()
		r.expect(t, 10, none, traffic(165+absent, 450))
		if got := describe(r.expect(t, 5, none, traffic(165+absent, 150)).Notices); !strings.Contains(got, "compare the names") {
			t.Errorf("got the notices %q", got)
		}

		r = newReplay()
		r.expect(t, 10, none, traffic(165+absent, 450))
		if got := r.expect(t, 5, none, traffic(150+absent, 150)); len(got.Notices) != 1 {
			t.Errorf("got the notices %+v", got.Notices)
		}
	}
}

func TestOneNodeIsJudgedWithoutItsBlockedClients(t *testing.T) {
	f := func(failure key, users uint32, share float64) {
		t.Helper()
		series := pushdapi.Series{SeriesKey: failure, Counts: slices.Repeat(pushdapi.Numbers{users}, 6), Users: sketchOf(float64(users))}
		s := &pushdapi.Stats{Node: "gw-1", Series: []pushdapi.Series{series, {SeriesKey: key{Kind: kindConnections}, Counts: slices.Repeat(pushdapi.Numbers{40}, 12)}}}
		s.Online, s.Failures = map[string]pushdapi.Online{"": {Users: 40}}, []pushdapi.Series{series}
		if got := harmsOf(s)[1]; UnservedShare(s) != share || users > 1 && got.Ratio() != share {
			t.Errorf("%v: the share is %v, and for rollouts %+v", failure, UnservedShare(s), got)
		}
	}
	f(refused, 10, 0.25)
	f(refused, 1, 0)
	f(key{Kind: pushdapi.RequestConnect, Reason: "max_conns"}, 10, 0.2)
	f(key{Kind: pushdapi.RequestBlocked, Reason: "denied"}, 30, 0)
	f(key{Kind: pushdapi.RequestClose, Reason: "gone"}, 2, 0)
}

func TestRefusedMessagesCountTheirReceivers(t *testing.T) {
	r, base := newReplay(), nodeWith("gw-1", 40, 40).with(key{Kind: pushdapi.RequestPublish, Part: "shop"}, 50, 0)
	r.expect(t, 20, none, base)
	refusing := base.with(key{Kind: pushdapi.RequestPublish, Part: "shop", Reason: "oversize"}, 50, 0).with(key{Kind: pushdapi.RequestUnsent, Part: "shop", Reason: "refused"}, 50, 12)
	if got := r.expect(t, 4, `of the token shop are refused; at least 12 users missed messages`, refusing); got.Incidents[0].Users != 12 {
		t.Errorf("the incident has %d users, want 12", got.Incidents[0].Users)
	}
}

func TestSmallApplicationOfASharedTokenIsJudgedByItsOwnMessages(t *testing.T) {
	r := newReplay()
	base := nodeWith("gw-1", 106, 106).withApp("shop", 100).withApp("chat", 6).with(key{Kind: pushdapi.RequestPublish, Part: "all"}, 500, 0)
	r.expect(t, 20, none, base.with(key{Kind: kindPublished, App: "chat"}, 10, 0))
	refusing := base.with(key{Kind: pushdapi.RequestPublish, Part: "all", Reason: "oversize"}, 10, 0).
		with(key{Kind: pushdapi.RequestUnsent, App: "chat", Part: "all", Reason: "refused"}, 10, 6)
	got := r.expect(t, 5, `^critical publishes_refused.*100 % of the messages for chat are refused; at least 6 users`, refusing)
	if got.Incidents[0].App != "chat" {
		t.Errorf("the incident belongs to %q", got.Incidents[0].App)
	}
}

func TestGuardCountsTheReceiversOfRefusedMessages(t *testing.T) {
	s := &pushdapi.Stats{}
	s.Online = map[string]pushdapi.Online{"": {Users: 24}}
	s.Failures = []pushdapi.Series{{SeriesKey: key{Kind: pushdapi.RequestUnsent, Reason: "refused"}, Users: sketchOf(6)},
		{SeriesKey: key{Kind: pushdapi.RequestClose, Reason: "gone"}, Users: sketchOf(12)}, // these and the next have lost nothing
		{SeriesKey: key{Kind: pushdapi.RequestUnacked, Reason: "timeout"}, Users: sketchOf(12)}}
	if got := UnservedShare(s); got != 0.25 {
		t.Errorf("got %v, want 6 of 24 users", got)
	}
}

func TestSomeClientsStopAcknowledging(t *testing.T) {
	unacked := key{Kind: pushdapi.RequestUnacked, Reason: "timeout"}
	r, base := newReplay(), nodeWith("gw-1", 200, 200)
	r.expect(t, 30, none, base.with(unacked, 2, 4))
	r.expect(t, 4, `^warning failures_rising: about 30 of \d+ users do not acknowledge stored messages`, base.with(unacked, 15, 30))
	r.expect(t, 12, none, base.with(unacked, 2, 4))
}

func TestUsersWhoLeaveOrClickThroughPagesRaiseNoNotice(t *testing.T) {
	r, base := newReplay(), nodeWith("gw-1", 60, 60)
	r.expect(t, 20, none, base.with(key{Kind: kindLogin}, 2, 0))
	for _, then := range []node{base, base.with(key{Kind: pushdapi.RequestClose, Reason: "gone"}, 50, 50), nodeWith("gw-1", 20, 20)} {
		if got := r.expect(t, 6, none, then).Notices; got != nil {
			t.Errorf("got the notices %q", describe(got))
		}
	}
}

func TestOnePoorLinkInASmallApplicationIsNoIncident(t *testing.T) {
	for users := range uint32(3) {
		newReplay().expect(t, 30, none, nodeWith("gw-1", users, users).with(key{Kind: pushdapi.RequestLate, Reason: "ping"}, users, users))
	}
}

func TestUsersWhoLeaveAfterAReconnectStormAreNotAwaited(t *testing.T) {
	r, logins := newReplay(), key{Kind: pushdapi.RequestConnect}
	r.expect(t, 30, none, nodeWith("gw-1", 100, 100))
	r.expect(t, 6, `attempts_failing`, nodeWith("gw-1", 60, 60).with(key{Kind: pushdapi.RequestSlowLogin, Reason: "slow"}, 40, 40).with(logins, 40, 0))
	r.expect(t, 6, none, nodeWith("gw-1", 40, 40).with(logins, 2, 0))
}

func TestRefusedUsersCountOnceAndTheirLoginsAreEvidence(t *testing.T) {
	s := &pushdapi.Stats{Series: nodeWith("gw-1", 5, 20).with(key{Kind: pushdapi.RequestConnect, Reason: "max_conns"}, 40, 20).Series}
	s.Online = map[string]pushdapi.Online{"": {Users: 5, Sketch: sketchOf(20)[:5]}}
	if got := harmsOf(s); got[1].Of != 20 || got[2].Part != 40 {
		t.Errorf("got %+v, want 20 users and 40 refused logins", got)
	}
}
