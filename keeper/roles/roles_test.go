package roles_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/storeplan"
	"github.com/pushfleet/pushfleet/keeper/roles"
)

// fleetOf reads hosts such as "a:KR". K is a keeper, R a replica, E the shard eu, D down, L leaving and G a gateway.
func fleetOf(hosts string) *roles.Fleet {
	f := &roles.Fleet{Keepers: map[string]bool{}, Standby: map[string]bool{}, Shards: []string{"eu"},
		Record: &keeperapi.Stores{ID: "id", Revision: 1, Shards: []keeperapi.Store{{}, {Shard: "eu"}}}}
	f.States, f.NewID = map[string]keeperapi.HostState{}, func() string { return "new" }
	for host := range strings.FieldsSeq(hosts) {
		name, traits := host[:1], host[1:]
		is := func(trait string) bool { return strings.Contains(traits, trait) }
		store := &f.Record.Shards[strings.Count(traits, "E")]
		offer := keeperapi.StoreOffer{Dir: name, Inbox: 3, Joined: true}
		f.States[name], f.Keepers[name], f.Standby[name] = keeperapi.HostSpare, is("K"), true
		if is("K") {
			f.States[name] = keeperapi.HostMember
			f.Raft = append(f.Raft, keeperapi.Member{ID: name, Voter: true, Known: true, OK: !is("D")})
		}
		if is("L") {
			f.States[name], f.Leaving = keeperapi.HostLeaving, append(f.Leaving, name)
		}
		if is("G") {
			f.States[name] = keeperapi.HostGateway
		}
		if is("R") {
			store.Replicas = append(store.Replicas, keeperapi.Replica{Node: name, Dir: name})
			store.Generation, store.Copies, offer.Data = 1, len(store.Replicas), keeperapi.DataReplica
		}
		if !is("D") {
			f.Nodes = append(f.Nodes, storeplan.Node{Name: name, Shard: store.Shard, StoreOffer: offer})
		}
	}
	return f
}

func TestAssign(t *testing.T) {
	f := func(hosts, keepers, replicas string) {
		t.Helper()
		a := roles.Assign(fleetOf(hosts))
		sorted := func(names []string) string { return strings.Join(slices.Sorted(slices.Values(names)), "") }
		if sorted(a.Keepers) != keepers || sorted(a.Replicas) != replicas {
			t.Errorf("%s: got %+v, want %s and %s", hosts, a, keepers, replicas)
		}
	}
	f("a:KR b:KD c:KD d e", "abc", "abc")   // parallel joins
	f("a:KR b:K c:K d:R e:R", "abc", "abc") // what they left in release 0.6.0
	f("a:KR b:KD c:KR d:R", "abc", "acd")
	f("a:KRD b:KR c:KR d", "abc", "abc")
	f("a:KRL b:KRL c:KR d:G e:D f", "cf", "cf")
	f("a:KRL b:KR c:KR d:ER e", "bce", "bcde")
	f("a:KR b:KER c:KER d:ER e:E f g h", "abc", "abcdfg")
}

func TestNext(t *testing.T) {
	f := func(hosts, want string) {
		t.Helper()
		step := roles.Next(fleetOf(hosts))
		if got := fmt.Sprintf("%+v replicas:%v", step, step.Record.Of("").Names()); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", hosts, got, want)
		}
	}
	f("a:KR b:K c:K d:R e:R", "replicas:[a b e]")
	f("a:KRD b:K c:K d:R e:R", "replicas:[]") // a move needs two complete replicas
	f("a:KRL b:KR c:KR d", "Promote:d")
	f("a:KL b:KRL c:KR d:KR", "Remove:a") // in release 0.6.0, the replica of b went back to a
	f("a:KRL b:KR c:KR d:KD", "d is down, so a must stay")
	f("a:KRL b:KRLD c:KR", "Remove:b")
}

func TestAbsences(t *testing.T) {
	absent := roles.Absences{}
	f := func(minute int64, hosts, want string) {
		t.Helper()
		if got := strings.Join(absent.Update(fleetOf(hosts), time.Unix(60*minute, 0)), ""); got != want {
			t.Errorf("minute %d: got %q, want %q", minute, got, want)
		}
	}
	f(0, "a:D b:GD c:GD d:G", "")
	f(3, "a:D b:GD c:G d:G", "")
	f(4, "a:D b:GD c:GD d:G", "")
	f(5, "a:D b:GD c:GD d:G", "b")
	f(9, "a:D c:GD d:G", "c")
}

func TestReplicaWaitsBeforeItReturnsToAHost(t *testing.T) {
	holders := roles.Holders{}
	holders.Update(fleetOf("a:KR b:KR c:KR d").Record, time.Unix(0, 0))
	f := func(minute int64, want string) {
		t.Helper()
		fleet := fleetOf("a:KR b:KR c:K d:KRL")
		fleet.Resting = holders.Update(fleet.Record, time.Unix(60*minute, 0))
		if step := roles.Next(fleet); !strings.Contains(cmp.Or(step.Pending...), want) {
			t.Errorf("minute %d: got %+v, want %q", minute, step, want)
		}
	}
	f(5, "c gave up a replica")
	f(6, "c is starting its replica")
}

func TestRemovalWaitsForAKeeperThatIsBehind(t *testing.T) {
	f := func(reason string, want keeperapi.Code) {
		t.Helper()
		members := []keeperapi.Member{
			{ID: "a", Voter: true, Known: true, OK: true},
			{ID: "b", Voter: true, Leader: true},
			{ID: "c", Voter: true, Known: true, Reason: reason},
		}
		if no := roles.CheckMajority(members, "a"); no == nil || no.Code != want {
			t.Errorf("%s: got %v, want the code %s", reason, no, want)
		}
		if no := roles.CheckMajority(members, "c"); no != nil {
			t.Errorf("%s: the keeper itself cannot be removed: %v", reason, no)
		}
	}
	f(keeperapi.MemberBehind, keeperapi.CodeBusy)
	f(keeperapi.MemberBehind+"; disk error: no room", keeperapi.CodeRange)
	f("not responding", keeperapi.CodeRange)
}
