package cohort

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// fleet has 300 users on each of three nodes, in ten networks.
type fleet struct {
	State
	in Input
}

// run takes some steps, and returns the names of the outages. edit changes a served user; the weight 0 removes the user.
func (f *fleet) run(steps int, edit func(node, network int, u *pushdapi.SampledUser)) string {
	for range steps {
		f.in.Tables = nil
		for node := range 3 {
			var users []pushdapi.SampledUser
			for i := range 300 {
				u := pushdapi.SampledUser{Hash: uint32(3*i + node), Weight: 1, State: pushdapi.UserServed, Transport: "ws", Addr: netip.AddrFrom4([4]byte{10, byte(i % 10), 0, 1})}
				edit(node, i%10, &u)
				if u.Weight > 0 {
					users = append(users, u)
				}
			}
			f.in.Tables = append(f.in.Tables, f.Table(fmt.Sprint("gw-", node), users))
		}
		f.State = f.Next(f.in)
	}
	var names []string
	for _, o := range f.Outages {
		names = append(names, o.String())
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

func (f *fleet) expect(t *testing.T, steps int, want string, edit func(node, network int, u *pushdapi.SampledUser)) {
	t.Helper()
	if got := f.run(steps, edit); got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func silent(networks ...int) func(int, int, *pushdapi.SampledUser) {
	return func(_, network int, u *pushdapi.SampledUser) {
		if slices.Contains(networks, network) {
			u.State = pushdapi.UserSilent
		}
	}
}

func TestEachOutageIsNamedOnce(t *testing.T) {
	var f fleet
	f.expect(t, 12, "", silent())
	f.expect(t, 2, "", silent(1))
	f.expect(t, 10, "network 10.1.0.0/24", silent(1))
	f.expect(t, 10, "network 10.1.0.0/24, network 10.2.0.0/24", silent(1, 2))
	f.expect(t, 10, "fleet", silent(0, 1, 2, 3, 4, 5, 6, 7, 8, 9))
	f.expect(t, calmSteps, "", silent())
}

func TestAcceptedSilenceBecomesUsual(t *testing.T) {
	var f fleet
	f.expect(t, 12, "", silent())
	f.expect(t, 10, "network 10.1.0.0/24", silent(1))
	f.in.Accepted = []ID{f.Outages[0].ID}
	f.expect(t, 1, "", silent(1))
	f.in.Accepted = nil
	f.expect(t, 20, "", silent(1))
}

func TestNodeStaysNamedUntilItServesOrIsDrained(t *testing.T) {
	f := fleet{in: Input{Taking: []string{"gw-0", "gw-1", "gw-2"}}}
	f.expect(t, 12, "", silent())
	f.expect(t, 5, "node gw-1", func(node, _ int, u *pushdapi.SampledUser) {
		if node == 1 {
			u.State = pushdapi.UserSilent
		}
	})
	moved := func(node, _ int, u *pushdapi.SampledUser) {
		u.Hash++ // gw-0 now has the users of gw-1
		if node == 1 {
			u.Weight = 0
		}
	}
	f.expect(t, 20, "node gw-1", moved)
	f.in.Taking = []string{"gw-0", "gw-2"}
	f.expect(t, calmSteps, "", moved)
}

func TestFewSampledUsersProveNothingWhateverTheyStandFor(t *testing.T) {
	var f fleet
	f.expect(t, 12, "", func(_, network int, u *pushdapi.SampledUser) {
		u.Weight = 1000
		if u.Hash < 3 || network == 9 && u.Hash < 400 {
			u.State = pushdapi.UserSilent
		}
		if u.Hash < 3 {
			u.Client = "rare/1"
		}
	})
}

func TestInventedVersionsNeitherGrowTheTableNorHideAnOutage(t *testing.T) {
	var f fleet
	invented := 0
	inventing := func(_, _ int, u *pushdapi.SampledUser) {
		invented++
		u.Client = fmt.Sprint("x/", invented/2)
	}
	f.expect(t, 30, "", inventing)
	f.expect(t, LastingSteps, "client new/1", func(node, network int, u *pushdapi.SampledUser) {
		inventing(node, network, u)
		if u.Hash < 60 {
			u.Client = "new/1"
			u.State = pushdapi.UserSilent
		}
	})
	if rows := len(f.in.Tables[0].Rows); rows > 2*rowsMax || len(f.Pasts) > pastsMax {
		t.Errorf("%d rows and %d pasts", rows, len(f.Pasts))
	}
}

func TestStreamsDoNotHideThatACohortHasStoppedReading(t *testing.T) {
	frozen := func(networks ...int) func(int, int, *pushdapi.SampledUser) {
		return func(node, network int, u *pushdapi.SampledUser) {
			if u.Hash < 360 {
				u.Transport = "sse"
			} else {
				silent(networks...)(node, network, u)
			}
		}
	}
	var f fleet
	f.expect(t, 12, "", frozen())
	f.expect(t, 10, "network 10.1.0.0/24", frozen(1))
	if hurt := f.Outages[0].Hurt; hurt < 89 || hurt > 91 {
		t.Errorf("%v users are hurt, want 90", hurt)
	}
	f.expect(t, calmSteps, "", frozen())
	f.expect(t, 10, "transport ws", frozen(0, 1, 2, 3, 4, 5, 6, 7, 8, 9))
}

// A third of 60 users poll. Those of one network disappear, and the other 16 users of that network may fall silent.
func TestVanishedPollersDoNotHideAnOutage(t *testing.T) {
	f := func(others pushdapi.UserState, want string) {
		t.Helper()
		var s State
		for step := range 20 {
			var users []pushdapi.SampledUser
			for i := range 60 {
				u := pushdapi.SampledUser{Hash: uint32(i), Weight: 1, State: pushdapi.UserServed, Transport: []string{"ws", "sse", push.ProtoPoll.String()}[i%3],
					Addr: netip.AddrFrom4([4]byte{10, byte(i / 24), 0, byte(i)})}
				hit := step >= 15 && i < 24
				if hit {
					u.State = others
				}
				if !hit || i%3 != 2 {
					users = append(users, u)
				}
			}
			s = s.Next(Input{Tables: []Table{s.Table("a", users)}})
		}
		got := ""
		for _, o := range s.Outages {
			got += o.String()
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f(pushdapi.UserSilent, "network 10.0.0.0/24")
	f(pushdapi.UserServed, "")
}

func TestOutageJustAfterALockoutIsNoTurnover(t *testing.T) {
	var f fleet
	f.expect(t, 24, "", silent())
	f.in.LockedOut = true
	f.expect(t, 24, "", func(_, _ int, u *pushdapi.SampledUser) { u.Weight = 0 })
	f.in.LockedOut = false
	f.expect(t, 4, "", silent())
	for step := range uint32(10) { // the pings of 25 s go unanswered
		f.run(1, func(_, _ int, u *pushdapi.SampledUser) {
			u.Answered = true
			if u.Hash < 180*step {
				u.State = pushdapi.UserSilent
			}
		})
	}
	if hurt, _ := f.Hurt(""); hurt < 850 {
		t.Errorf("%.0f of 900 users count as hurt", hurt)
	}
}
