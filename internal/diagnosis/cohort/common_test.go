package cohort

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestCommonNamesWhatOnlyTheVictimsShare(t *testing.T) {
	f := func(want string, connects bool, change func(*pushdapi.SampledUser, *string)) {
		t.Helper()
		users, failures := map[string][]pushdapi.SampledUser{}, map[string]*pushdapi.Series{"gw-0": {}, "gw-1": {}, "gw-2": {}}
		connected := map[uint32]pushdapi.SampledUser{}
		for i := range 300 {
			node := fmt.Sprint("gw-", i%3)
			u := pushdapi.SampledUser{Hash: uint32(i + 1), Weight: 1, State: pushdapi.UserServed, Client: "web/1", Transport: "ws", Addr: netip.AddrFrom4([4]byte{198, 18, byte(i % 20), byte(i / 20)})}
			if i < 40 {
				u.State = pushdapi.UserUnserved
				change(&u, &node)
				failures[node].Users = append(failures[node].Users, u.Hash)
			}
			if i < 40 && !connects {
				failures[node].Victims = append(failures[node].Victims, u)
				continue
			}
			users[node], connected[u.Hash] = append(users[node], u), u
		}
		var victims []Row
		var tables []Table
		for node, failure := range failures {
			victims, tables = append(victims, Victims(node, failure, connected)...), append(tables, new(State).Table(node, users[node]))
		}
		if got := Common(victims, tables); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	inOneNetwork := func(u *pushdapi.SampledUser, _ *string) { u.Addr = netip.AddrFrom4([4]byte{203, 0, 113, byte(u.Hash)}) }
	f("", true, func(*pushdapi.SampledUser, *string) {})
	f("100 % of them are users in 203.0.113.0/24, but 0 % of the served users", true, inOneNetwork)
	f("100 % of them are users in 203.0.113.0/24, but 0 % of the served users", false, inOneNetwork)
	f("100 % of them are users on gw-1, but 33 % of the served users", false, func(_ *pushdapi.SampledUser, node *string) { *node = "gw-1" })
	f("100 % of them are users of the transport sse, but 0 % of the served users", true, func(u *pushdapi.SampledUser, _ *string) { u.Transport = "sse" })
	f("100 % of them are users of the client web/2, but 0 % of the served users", false, func(u *pushdapi.SampledUser, node *string) {
		*u, *node = pushdapi.SampledUser{Hash: u.Hash, Client: "web/2"}, "gw-0" // a back end has forwarded their reports
	})
}
