package cohort

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// behind gives the users four addresses in one /24. edit changes those of the first address.
func behind(first byte, edit func(*pushdapi.SampledUser)) func(int, int, *pushdapi.SampledUser) {
	return func(_, _ int, u *pushdapi.SampledUser) {
		host := byte(u.Hash % 4)
		u.Addr = netip.AddrFrom4([4]byte{first, 9, 0, 11 + host})
		if u.Hash%41 < 4 { // sleeping phones
			u.State = pushdapi.UserSilent
		}
		if host == 0 {
			edit(u)
		}
	}
}

func serve(*pushdapi.SampledUser)  {}
func hang(u *pushdapi.SampledUser) { u.State = pushdapi.UserSilent }

func TestHungProxyIsNamed(t *testing.T) {
	var f fleet
	f.expect(t, 12, "", behind(10, serve))
	f.expect(t, LastingSteps, "network 10.9.0.11/32", behind(10, hang))
	f.expect(t, 10, "network 10.9.0.11/32", behind(10, hang))
	var i pushdapi.Incident
	if f.Outages[0].Describe(&i); !strings.Contains(i.Message, "users behind 10.9.0.11 have stopped") || !strings.Contains(i.Evidence, "proxy") || i.Users < 190 || i.Users > 225 {
		t.Errorf("got %+v", i)
	}
	f.expect(t, 30, "network 10.9.0.11/32", behind(10, func(u *pushdapi.SampledUser) { u.Weight = 0 }))
	f.expect(t, calmSteps, "", behind(10, func(u *pushdapi.SampledUser) { u.Addr = u.Addr.Next() }))
}

func TestReplacedProxyKeepsOnlyItsSleepingPhones(t *testing.T) {
	var f fleet
	f.expect(t, 12, "", behind(10, serve))
	for range 15 { // until the heartbeat closes them
		f.expect(t, 1, "", behind(10, func(u *pushdapi.SampledUser) {
			if u.State == pushdapi.UserServed {
				u.Addr = netip.AddrFrom4([4]byte{10, 9, 0, 15})
			}
		}))
	}
}

func TestSharedPublicAddressIsNoProxy(t *testing.T) {
	var f fleet
	f.expect(t, 12, "", behind(198, serve))
	f.expect(t, 12, "", behind(198, hang))
}

func TestAddressesOfSingleUsersAreNotListed(t *testing.T) {
	var f fleet
	f.run(1, func(_, _ int, u *pushdapi.SampledUser) {
		u.Weight, u.Addr = 100, netip.AddrFrom4([4]byte{10, 0, byte(u.Hash / 256), byte(u.Hash)})
	})
	if slices.ContainsFunc(f.Pasts, func(p Past) bool { return strings.HasSuffix(p.Name, "/32") }) {
		t.Errorf("got %v", f.Pasts)
	}
}

func TestLaggingProxyNeedsFewerVictimsThanSleep(t *testing.T) {
	twoFifths := func(state pushdapi.UserState) func(int, int, *pushdapi.SampledUser) {
		return behind(10, func(u *pushdapi.SampledUser) {
			if u.Hash/4%5 < 2 {
				u.State = state
			}
		})
	}
	for state, want := range map[pushdapi.UserState]string{pushdapi.UserSilent: "", pushdapi.UserUnserved: "network 10.9.0.11/32"} {
		f := fleet{in: Input{Failing: true}}
		f.expect(t, 12, "", behind(10, serve))
		f.expect(t, 5, want, twoFifths(state))
	}
}
