package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/security/certstate"
	"github.com/pushfleet/pushfleet/internal/system/build"
)

func soundFleet(nodes int) *View {
	v, instant := &View{Now: noon()}, Exchange{noon(), noon()}
	for i := range nodes {
		s := sound(fmt.Sprint("gw-", i+1), noon())
		s.Checked = true
		v.Nodes = append(v.Nodes, Node{Name: s.Node, Stats: s, Exchange: instant})
	}
	for _, id := range []string{"k1", "k2", "k3"} {
		k := &keeperapi.Status{ID: id, LeaderID: "k2", NowMS: keeperapi.TimeOf(noon()), DiskFree: keeperapi.DiskLow,
			Certificates: []certstate.Certificate{{Flag: "--raft-tls-cert", Expires: noon().AddDate(1, 0, 0)}}}
		for _, id := range []string{"k1", "k2", "k3"} {
			k.Members = append(k.Members, keeperapi.Member{ID: id, Voter: true, Known: true, OK: true})
		}
		v.Keepers = append(v.Keepers, Keeper{k, instant})
	}
	return v
}

func TestFleetRules(t *testing.T) {
	tested := map[string]bool{}
	// want is the state and each problem's code and place; text is in the first problem, or in what was not seen.
	f := func(want, text string, fault func(*View)) {
		t.Helper()
		v := soundFleet(3)
		fault(v)
		r := Judge(v)
		got, said := r.State, strings.Join(r.Unseen, "\n")
		for i, p := range r.Problems {
			if got, tested[p.Code] = got+fmt.Sprintf(" %s%v", p.Code, p.Where), true; i == 0 {
				said = p.Message
			}
		}
		if got != want || !strings.Contains(said, text) {
			t.Errorf("got %q with %q, want %q with %q", got, said, want, text)
		}
	}
	f("ok", "", func(*View) {})
	f("critical node_too_old[gw-2 gw-9]", "gw-2 (0.8.0) is older than release 0.9.0: upgrade it to 0.9.0 first", func(v *View) {
		v.Nodes[1] = Node{Name: "gw-2", Err: "the keepers have lost contact with the node", Dead: true}
		v.BestKeeper().WithoutNode = []string{"gw-9"}
		v.BestKeeper().TooOld = []keeperapi.OldNode{{ID: "gw-2", Version: "0.8.0"}, {ID: "gw-9", Version: "0.6.0"}}
	})
	f("critical node_too_old[gw-2]", "upgrade it", func(v *View) { v.Nodes[1] = Node{Name: "gw-2", TooOld: build.TooOld("the node gw-2")} })
	f("critical node_down[gw-2]", "refused", func(v *View) { v.Nodes[1] = Node{Name: "gw-2", Err: "refused"} })
	f("ok", "", func(v *View) { v.Nodes[0].Stats.State, v.Nodes[1].Stats.State = "draining", "draining" })
	f("critical all_drained[gw-1 gw-2 gw-3]", "every node", func(v *View) {
		for _, s := range v.answered() {
			s.State = "draining"
		}
	})
	standsAlone := func(nodes int) func(*View) {
		return func(v *View) {
			for i, s := range v.answered() {
				if s.Fleet = pushdapi.FleetOn; i < nodes {
					s.Fleet = pushdapi.FleetOff
				}
			}
		}
	}
	f("critical isolated[gw-1]", "--fleet off", standsAlone(1))
	f("ok", "", standsAlone(3)) // they share only their knobs
	f("unknown", "gw-2: no route", func(v *View) { v.Nodes[1] = Node{Name: "gw-2", Err: "no route", Alive: true} })
	f("critical descriptors_low[gw-2]", "relayed", func(v *View) {
		v.Nodes[1] = Node{Name: "gw-2", Err: "timeout", Alive: true}
		problems := []pushdapi.Problem{{Code: "descriptors_low", Severity: "critical", Message: "relayed"}}
		v.Nodes[0].Stats.Neighbor = &pushdapi.Neighbor{Node: "gw-2", Problems: problems}
		v.Nodes[2].Stats.Neighbor = &pushdapi.Neighbor{Node: "gw-1", Problems: problems} // gw-1 knows better
	})
	f("unknown", "gw-1: in the fleet, but not queried", func(v *View) { v.Nodes = v.Nodes[1:] })

	f("unknown", "this machine does not (timeout)", func(v *View) { v.Keepers, v.KeepersErr = nil, "timeout" })
	f("critical keepers_unreachable[]", "(timeout); knobs", func(v *View) { v.Keepers, v.KeepersErr, v.Nodes = nil, "timeout", nil })
	f("critical no_leader[]", "cannot be changed", func(v *View) { v.Keepers = v.Keepers[:1]; v.Keepers[0].Status.LeaderID = "" })
	f("ok", "", func(v *View) { v.Keepers[0].Status.LeaderID = "" })
	f("warning keeper_down[k3]", "k3:7411 is blocked", func(v *View) {
		m := &v.Keepers[1].Status.Members[2]
		m.OK, m.Address = false, "k3:7411"
	})
	f("warning keeper_down[k3]", "one more failure", func(v *View) { v.Keepers[1].Status.Members[2].OK = false })
	f("critical keeper_disk_low[k1]", "free", func(v *View) { v.Keepers[0].Status.DiskFree-- })
	f("critical keeper_certificate_expired[k3]", "--raft-tls-cert", func(v *View) { v.Keepers[2].Status.Certificates[0].Expires = noon() })
	f("warning keeper_certificate[k3]", "expires on", func(v *View) { v.Keepers[2].Status.Certificates[0].Expires = noon().Add(time.Hour) })

	f("warning clock_skew[gw-3]", "2m00s ahead", func(v *View) { v.Nodes[2].Stats.At = noon().Add(2 * time.Minute) })
	f("warning clock_skew[k1]", "6 s behind", func(v *View) { v.Keepers[0].Status.NowMS -= 6000 })
	f("warning clock_skew[gw-1]", "behind", func(v *View) {
		v.Nodes, v.Keepers = v.Nodes[:2], nil
		v.Nodes[0].Stats.At = noon().Add(-time.Minute)
	})
	f("ok", "", func(v *View) { // a slow response
		v.Nodes[2].Stats.At, v.Nodes[2].Received = noon().Add(20*time.Second), noon().Add(20*time.Second)
	})
	f("ok", "", func(v *View) { // the observer's clock is wrong
		late := Exchange{noon().Add(time.Hour), noon().Add(time.Hour)}
		for i := range 3 {
			v.Nodes[i].Exchange, v.Keepers[i].Exchange = late, late
		}
	})

	f("warning renewal_failing[k2]", "push.test: port closed", func(v *View) {
		v.Keepers[0].Status.ACME = &keeperapi.ACMEStatus{Names: []keeperapi.DomainStatus{{Name: "push.test", Error: "port closed"}}, Error: "port closed"}
	})
	f("warning settings_differ[gw-2]", "--listen-tls", func(v *View) { v.Nodes[1].Stats.Settings[pushdapi.SettingTLS] = "on" })
	f("warning settings_differ[gw-3]", "--events-url", func(v *View) { v.Nodes[2].Stats.Settings["--events-url"] = "https://shop" })
	f("warning settings_differ[gw-1]", "--auth", func(v *View) { delete(v.Nodes[0].Stats.Settings, "--auth") })
	f("ok", "", func(v *View) { v.Nodes[0].Stats.Settings = nil })
	f("ok", "", func(v *View) {
		for i := range v.Nodes {
			v.Nodes[i].Stats.Settings["--events-url"] = "https://shop/xxxxx-2bb8"
		}
		v.Nodes[0].Stats.Settings["--events-url"] = "https://shop/secret"
	})
	f("ok", "", func(v *View) {
		v.Nodes[2].Stats.Settings["--auth-jwt-issuer"], v.Nodes[2].Stats.FleetSettings = "shop", []string{"--auth-jwt-issuer"}
	})
	f("critical second_fleet[]", "gw-9 (10.0.0.9)", func(v *View) { v.Keepers[1].Status.FormerRunning = []string{"gw-9 (10.0.0.9)"} })
	f("critical second_fleet[]", "running at 10.0.0.9", func(v *View) { v.Keepers[1].Status.RestoredAt = "10.0.0.9" })
	f("warning removal_blocked[gw-9]", "gw-8 is down; to keep the host, run pushctl nodes remove gw-9 --cancel", func(v *View) {
		v.BestKeeper().HostStates = []keeperapi.HostStatus{{Name: "gw-9", State: keeperapi.HostLeaving, Blocked: "gw-8 is down"}}
	})
	f("warning node_missing[gw-9]", "start pushd", func(v *View) { v.BestKeeper().WithoutNode = []string{"gw-9", v.Nodes[0].Name} })
	f("warning keeper_version[k2]", "the keeper runs 0.2.0", func(v *View) { v.Keepers[1].Status.Version, v.Keepers[1].Status.UptimeMS = "0.2.0", 1e9 })
	f("ok", "", func(v *View) {
		v.Keepers[1].Status.Version, v.Keepers[1].Status.UptimeMS, v.Nodes[1].Stats.ProcessSeconds = "0.2.0", 1e9, 60
		if got := sumConfig(v); !strings.Contains(got, "keeper k2 runs 0.2.0") {
			t.Errorf("the summary hides the keeper's version: %s", got)
		}
	})
	f("warning mixed_versions[]", "0.3.0 on 2, 0.2.0 on 1", func(v *View) { v.Nodes[0].Stats.Version = "0.2.0" })
	f("ok", "", func(v *View) { v.Nodes[0].Stats.Version, v.Nodes[1].Stats.ProcessSeconds = "0.2.0", 60 })
	for _, r := range Rules() {
		if r.fleet != nil && !tested[r.Code] {
			t.Errorf("rule %s is not tested", r.Code)
		}
	}
}

func TestNodesWithTheSameProblemShareOneFinding(t *testing.T) {
	v := soundFleet(300)
	for i, n := range v.Nodes[1:] {
		n.Stats.At = noon().Add(time.Second)
		n.Stats.Problems = []pushdapi.Problem{{Code: "dropping", Component: Delivery, Severity: pushdapi.SeverityWarning,
			Next: "pushctl top --by drops", Since: n.Stats.At.Add(-time.Duration(i) * time.Second)}}
	}
	r := Judge(v)
	if len(r.Problems) != 1 {
		t.Fatalf("%d problems", len(r.Problems))
	}
	p := r.Problems[0]
	if Names(p.Where) != "gw-2, gw-3, gw-4 and 296 more" || noon().Sub(p.Since) != 298*time.Second || p.Next != "pushctl top --by drops --node gw-2" {
		t.Errorf("%s since %s: %s", Names(p.Where), p.Since, p.Next)
	}
	for _, c := range r.Components {
		if (c.State == StateOK) == (c.Name == Delivery) {
			t.Errorf("%+v", c)
		}
	}
}

func TestStoreReport(t *testing.T) {
	f := func(want string, fault func(*View)) {
		t.Helper()
		v := soundFleet(3)
		fault(v)
		r := JudgeStore(v)
		got := r.State + ": " + r.Summary
		for _, p := range r.Replicas {
			got += fmt.Sprintf("; %s %s %t", p.Node, p.Role, p.InSync)
		}
		if got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	each := func(change func(*stats)) func(*View) {
		return func(v *View) {
			for _, s := range v.answered() {
				change(s)
			}
		}
	}
	f("ok: 3 of 3 replicas in sync, 1.0 MB of 4.0 GB; gw-1 leader true; gw-2 follower true; gw-3 follower true", func(*View) {})
	f("critical: 2 of 3 replicas in sync, 1.0 MB of 4.0 GB; gw-1 leader true; gw-2 follower true; gw-3 follower false", func(v *View) {
		v.Nodes[2].Stats.StoreDisk.Failed = true
		v.Nodes[2].Stats.Problems = Evaluate(v.Nodes[2].Stats)
	})
	f("critical: no leader is responding; gw-1 unknown false", each(func(s *stats) {
		s.Inbox = &pushdapi.Inbox{Stores: []pushdapi.Store{{Node: "gw-1"}}}
		s.Problems = []pushdapi.Problem{{Code: pushdapi.ProblemStoreUnavailable, Message: "the store is not responding"}}
		s.Problems = Evaluate(s)
	}))
	f("unknown: available to 3 of 3 nodes; they do not report replicas", each(func(s *stats) { s.Inbox.State = nil }))
	f("ok: ", each(func(s *stats) { s.Inbox = nil }))
	f("unknown: no node is responding", func(v *View) { v.Nodes = nil })
}

func TestPartitionsWithTwoOwnersAreNotOK(t *testing.T) {
	f := func(want string, cut bool, owned ...int) {
		t.Helper()
		v := soundFleet(3)
		for i, s := range v.answered() {
			if s.Partitions = (&pushdapi.Partitions{Total: 90, Owned: owned[i]}); cut {
				s.Problems = []pushdapi.Problem{{Code: "link_down", Component: Links, Severity: pushdapi.SeverityCritical}}
			}
		}
		got := ""
		for _, c := range Judge(v).Components {
			if c.Name == Partitions {
				got = c.State + ": " + c.Summary
			}
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f("ok: 90 of 90 owned by 3 nodes", false, 30, 30, 30)
	f("warning: 30 of 90 have two owners: the nodes disagree", true, 30, 45, 45)
	f("warning: 90 of 90 have two owners or more: the nodes disagree", true, 90, 90, 90)
	f("unknown: 5 of 90 have two owners: the nodes disagree", false, 35, 30, 30)
}

func TestComponentsThatAreStartingAreNotOK(t *testing.T) {
	v := soundFleet(3)
	s := v.answered()[1]
	s.State, s.Inbox.Ready = "starting", false
	for _, c := range Judge(v).Components {
		if (c.State == StateUnknown) != (c.Name == Nodes || c.Name == Store) {
			t.Errorf("%+v", c)
		}
	}
}

func TestQuotaOfASilentNodeIsNamed(t *testing.T) {
	got := findings(&View{Nodes: []Node{{Name: "gw-2", Alive: true, ExhaustedQuota: 0.01}}})
	if len(got) != 1 || got[0].Code != "cpu_throttled" {
		t.Errorf("got %+v", got)
	}
}

func TestSoleKeeperHasTimeToElectItself(t *testing.T) {
	for uptimeMS, want := range map[int64]int{300: 0, 15_000: 1} {
		v := &View{Keepers: []Keeper{{Status: &keeperapi.Status{Embedded: true, UptimeMS: uptimeMS}}}}
		if got := noLeader(v); len(got) != want {
			t.Errorf("after %d ms: got %+v", uptimeMS, got)
		}
	}
}
