package trust

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/pki"
	"github.com/pushfleet/pushfleet/keeper/nodes"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// leader is the only keeper of a fleet with the member m at 10.0.0.1, and the join token "template" for gateways.
type leader struct {
	*testing.T
	Member
	service *Service
	state   *state.State
	now     time.Time
	key     []byte
}

func (l *leader) Status() keeperapi.Status { return keeperapi.Status{} }
func (l *leader) Propose(_ context.Context, c state.Command) (r keeperapi.Result, err error) {
	c.At = keeperapi.TimeOf(l.now)
	text, err := state.Encode(c)
	return r, errors.Join(err, json.Unmarshal(l.state.Apply(0, text), &r))
}

// gives requires an error with a text, or no error for "".
func (l *leader) gives(want string, err error) {
	l.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		l.Fatalf("got %v, want %q", err, want)
	}
}

func newLeader(t *testing.T) *leader {
	l := &leader{T: t, state: state.New(), now: time.Now()}
	now := func() keeperapi.Time { return keeperapi.TimeOf(l.now) }
	l.service = New(Config{Member: l, State: l.state, Now: now, Sessions: nodes.New(nodes.Config{State: l.state, Now: now})})
	ca, err := pki.NewCA("test", l.now)
	l.gives("", err)
	l.key, err = pki.PublicKey(ca.Key)
	l.gives("", err)
	l.commit(state.OpFound, keeperapi.Founding{CA: ca, Secret: "secret", Host: l.applicant("m", "m", "10.0.0.1"), AdminHash: keeperapi.HashToken("admin")})
	l.gives("", l.service.InviteGateways(t.Context(), Caller{}, keeperapi.Invitation{Hash: keeperapi.HashToken("template"), Gateway: true,
		Expires: keeperapi.TimeOf(l.now.Add(time.Hour)), Creator: &keeperapi.Creator{Token: keeperapi.HostAdmin("m")}}))
	return l
}

func (l *leader) commit(op state.Op, body any) {
	l.Helper()
	l.gives("", l.service.commit(l.Context(), Caller{}, op, body))
}

func (l *leader) applicant(token, name, address string) keeperapi.Applicant {
	return keeperapi.Applicant{Name: name, Address: address, Hash: keeperapi.HashToken(token), NodeKey: l.key, KeeperKey: l.key}
}

func (l *leader) join(token, name, address, from string) error {
	e, err := l.service.Enroll(l.Context(), from, &keeperapi.EnrollRequest{Secret: "template", Applicant: l.applicant(token, name, address)})
	if err == nil && (!e.Gateway || e.Keeper != nil || e.Node.Cert == "") {
		l.Errorf("%s gets %+v", name, e)
	}
	return err
}

func (l *leader) renew(token, part string) error {
	_, err := l.service.Renew(l.Context(), "", &keeperapi.RenewRequest{Token: token, Part: part}, true)
	return err
}

func (l *leader) retire(token string) {
	l.commit(state.OpRetire, state.Retirement{Hash: keeperapi.HashToken(token)})
}

func TestGatewayTakesNoNameOrRole(t *testing.T) {
	l := newLeader(t)
	const taken = "already in the fleet"
	l.gives(taken, l.join("a", "m", "10.0.0.2", "10.0.0.2"))
	l.gives(taken, l.join("a", "a", "10.0.0.1", "10.0.0.1"))
	l.gives(taken, l.join("m", "m", "10.0.0.1", "10.0.0.1"))
	l.gives("", l.join("a", "a", "10.0.0.2", "10.0.0.2"))
	l.gives("", l.join("a", "a", "10.0.0.2", "10.0.0.2")) // the response was lost
	l.gives(taken, l.join("b", "a", "10.0.0.3", "10.0.0.3"))
	l.gives(taken, l.join("b", "a", "10.0.0.2", "10.0.0.3"))
	l.gives("has no certificate", l.renew("a", keeperapi.PartKeeper))
	l.gives("has no certificate", l.renew("a", keeperapi.PartStandby))
	l.gives("not a spare", l.service.commit(t.Context(), Caller{}, state.OpPromote, state.Promotion{Hash: keeperapi.HashToken("a")}))

	l.gives("", l.join("b", "a", "10.0.0.2", "10.0.0.2:5000")) // a new machine at the same address
	l.gives(taken, l.renew("a", keeperapi.PartNode))
	if l.state.Trust().Secret.Due {
		t.Error("a retirement rotates the fleet secret")
	}
}

func TestRetiredGatewayReturns(t *testing.T) {
	f := func(change func(*leader), returns, joins string) {
		t.Helper()
		l := newLeader(t)
		l.gives("", l.join("a", "a", "10.0.0.2", ""))
		l.retire("a")
		change(l)
		snapshot, err := l.state.Snapshot()()
		l.gives("", errors.Join(err, l.state.Restore(snapshot)))
		l.gives(returns, l.renew("a", keeperapi.PartNode))
		l.gives(joins, l.join("b", "b", "10.0.0.3", ""))
		if got := l.state.HostStates()["a"]; (got == keeperapi.HostGateway) != (returns == "") {
			t.Errorf("the state is %q", got)
		}
	}
	f(func(*leader) {}, "", "")
	f(func(l *leader) { l.now = l.now.AddDate(0, 0, 29) }, "", "expired")
	f(func(l *leader) { l.now = l.now.AddDate(0, 0, 31) }, "pushctl join", "expired")
	f(func(l *leader) { l.commit(state.OpRemove, state.Removal{Node: "a"}) }, "was removed", "")
	f(func(l *leader) { l.commit(state.OpRemove, state.Removal{Node: "m"}) }, "", "admin token")
	f(func(l *leader) {
		l.gives("", l.service.RevokeGatewayToken(t.Context(), Caller{}, keeperapi.HashToken("template")[:12]))
	}, "revoked", "revoked")
}

func TestTokenEndsWithItsLastKeeper(t *testing.T) {
	l := newLeader(t)
	if len(l.state.GatewayTokens(keeperapi.TimeOf(l.now))) != 1 {
		t.Fatal("the token is not listed")
	}
	l.commit(state.OpReaddress, state.Readdress{Host: "m", Address: "10.0.0.9"})
	if listed := l.state.GatewayTokens(keeperapi.TimeOf(l.now)); len(listed) > 0 {
		t.Errorf("a token that reaches no keeper is listed: %+v", listed)
	}
}

func TestStatusNamesTheTokenOfEachGateway(t *testing.T) {
	l := newLeader(t)
	l.gives("", l.join("a", "a", "10.0.0.2", "10.0.0.2"))
	l.gives("", l.join("b", "b", "10.0.0.3", "10.0.0.3"))
	l.retire("b")
	s, err := l.service.Status()
	l.gives("", err)
	id := keeperapi.Invitation{Hash: keeperapi.HashToken("template")}.ID()
	if s.Hosts[0].JoinToken != id || s.Hosts[1].JoinToken != "" || len(s.RetiredGateways) != 1 || s.RetiredGateways[0].JoinToken != id {
		t.Errorf("hosts %+v, retired %+v", s.Hosts, s.RetiredGateways)
	}
}

func TestGatewayMoves(t *testing.T) {
	f := func(retired bool, to, from, want string) {
		t.Helper()
		l := newLeader(t)
		l.gives("", l.join("a", "a", "10.0.0.2", ""))
		l.gives("", l.join("b", "b", "10.0.0.3", ""))
		if retired {
			l.gives("", l.join("c", "c", "10.0.0.2", "10.0.0.2"))
		}
		b, err := l.service.Renew(t.Context(), from, &keeperapi.RenewRequest{Token: "a", Part: keeperapi.PartNode, Have: l.state.Trust().Revision, Address: to}, true)
		l.gives(want, err)
		if err == nil {
			certs, err := pki.Parse(b.Cert)
			l.gives("", err)
			l.gives("", certs[0].VerifyHostname(to))
		}
	}
	for _, retired := range []bool{false, true} {
		f(retired, "10.0.0.4", "10.0.0.4", "")
		f(retired, "10.0.0.3", "10.0.0.3", "") // of a stopped gateway
		f(retired, "10.0.0.3", "10.0.0.4", "already")
		f(retired, "10.0.0.1", "10.0.0.1", "already") // of a member
	}
}

func TestGatewaysCountAsUsedForAWeek(t *testing.T) {
	l := newLeader(t)
	after := func(days int, want bool) {
		t.Helper()
		l.now = l.now.AddDate(0, 0, days)
		var status keeperapi.Status
		l.service.DescribeHosts(&status)
		if status.UsesGateways != want {
			t.Errorf("got %v, want %v", status.UsesGateways, want)
		}
	}
	after(0, false)
	l.gives("", l.join("a", "a", "10.0.0.2", ""))
	after(30, true)
	l.retire("a")
	after(6, true)
	after(2, false)
	l.gives("", l.service.NoteLostGateways(t.Context()))
	after(6, true)
	after(2, false)
}
