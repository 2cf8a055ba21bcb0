package cohort

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// inSites spreads the users over 90 sites of one provider, and silences a random tenth and those of some sites.
func inSites(format string, r *rand.Rand, cutOff func(site uint32) bool) func(int, int, *pushdapi.SampledUser) {
	return func(_, _ int, u *pushdapi.SampledUser) {
		u.Addr = netip.MustParseAddr(fmt.Sprintf(format, u.Hash%90))
		if r.IntN(10) == 0 || cutOff(u.Hash%90) {
			u.State = pushdapi.UserSilent
		}
	}
}

func TestNetworkOfAnyShapeIsFound(t *testing.T) {
	f := func(format, want string, victims float64, cutOff func(uint32) bool) {
		t.Helper()
		var f fleet
		r := rand.New(rand.NewPCG(1, 1))
		healthy := inSites(format, r, func(uint32) bool { return false })
		for range 30 {
			f.expect(t, 1, "", healthy)
		}
		for _, steps := range []int{LastingSteps + 1, 20} {
			got := f.run(steps, inSites(format, r, cutOff))
			if !strings.HasSuffix(got, want) || len(f.Outages) != 1 || math.Abs(f.Outages[0].Hurt-victims) > victims/10 {
				t.Fatalf("got %q with %+v, want %q", got, f.Outages, want)
			}
		}
		f.expect(t, calmSteps, "", healthy)
	}
	f("198.18.%d.1", "network 198.18.16.0/20", 144, func(site uint32) bool { return site/16 == 1 })
	f("198.%d.0.1", "network 198.8.0.0/13", 72, func(site uint32) bool { return site/8 == 1 })
	f("2001:db8:%x::1", "network 2001:db8:10::/44", 144, func(site uint32) bool { return site/16 == 1 })
	f("198.18.%d.1", " more", 108, func(site uint32) bool { return site%8 == 1 })
}

func TestCohortsAddUp(t *testing.T) {
	var f fleet
	versions := func(hung uint32) func(int, int, *pushdapi.SampledUser) {
		return func(_, _ int, u *pushdapi.SampledUser) {
			u.Client = fmt.Sprint("app/", u.Hash/90)
			if u.Hash/90 < hung {
				u.State = pushdapi.UserSilent
			}
		}
	}
	f.expect(t, 12, "", versions(0))
	f.expect(t, 6, "client app/0, client app/1, client app/2", versions(3))
	if hurt, of := f.Hurt(""); hurt != 270 || of != 900 {
		t.Errorf("%v of %v users are hurt", hurt, of)
	}
}

// Five users a step open a new app. Each connection seems served for 25 s, and is then silent for 55 s.
func TestNewAppWhoseUsersSleepIsNoOutageIfItWorks(t *testing.T) {
	for answers, want := range map[bool]string{true: "", false: "client phone/1"} {
		var f fleet
		got := ""
		for step := range 80 {
			got = max(got, f.run(1, func(_, _ int, u *pushdapi.SampledUser) {
				if u.Hash >= 250 {
					return
				}
				u.Client = "phone/1"
				u.Answered = answers
				if age := step - 12 - int(u.Hash/5); age < 0 || age >= 16 {
					u.Weight = 0
				} else if age >= 5 {
					u.State = pushdapi.UserSilent
				}
			}))
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestProxyThatPassesOnAddressesIsNamed(t *testing.T) {
	var f fleet
	through := func(hung uint32) func(int, int, *pushdapi.SampledUser) {
		return func(_, _ int, u *pushdapi.SampledUser) {
			u.Proxy = netip.AddrFrom4([4]byte{192, 0, 2, byte(1 + u.Hash/225)})
			if 1+u.Hash/225 == hung {
				hang(u)
			}
		}
	}
	f.expect(t, 12, "", through(0))
	f.expect(t, 10, "network 192.0.2.2/32", through(2))
}
