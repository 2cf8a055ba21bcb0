package storeplan

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func fleetOf(nodes ...Node) *Fleet {
	ids := 0
	return &Fleet{Nodes: nodes, Removed: map[string]bool{}, Locked: true, NewID: func() string { ids++; return fmt.Sprint("new", ids) }}
}

func with1(name string, data keeperapi.StoreData) Node {
	return Node{Name: name, StoreOffer: keeperapi.StoreOffer{Dir: "dir-" + name, Inbox: 1, Data: data}}
}

func with3(name string, data keeperapi.StoreData) Node {
	n := with1(name, data)
	n.Inbox = 3
	return n
}

// unlabelled is a node whose disk refuses the label.
func unlabelled(name string, inbox int) Node {
	data := map[int]keeperapi.StoreData{1: keeperapi.DataSingle, 3: keeperapi.DataReplica}[inbox]
	return Node{Name: name, StoreOffer: keeperapi.StoreOffer{Inbox: inbox, Data: data}}
}

func summary(record *keeperapi.Stores) string {
	s := record.Of("")
	return fmt.Sprintf("generation %d on %v, claims %v, conflict %t", s.Generation, s.Names(), s.Claims, s.Conflict)
}

func TestExistingStoreIsAdopted(t *testing.T) {
	const none, single, replica = keeperapi.DataNone, keeperapi.DataSingle, keeperapi.DataReplica
	f := func(claims map[string]string, want string, nodes ...Node) {
		t.Helper()
		fleet := fleetOf(nodes...)
		record := Reconcile(WithClaims(nil, claims, fleet.NewID), fleet)
		if got := summary(record); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if again := Reconcile(record, fleet); again != record {
			t.Errorf("the same fleet changes the record again: %s", summary(again))
		}
	}
	f(nil, "generation 0 on [], claims [], conflict false", unlabelled("gateway", 0))
	f(nil, "generation 1 on [b], claims [], conflict false", with1("a", none), with1("b", single))
	f(nil, "generation 1 on [a b c], claims [], conflict false", unlabelled("a", 3), with3("b", replica), unlabelled("c", 3))
	f(nil, "generation 1 on [a], claims [], conflict false", unlabelled("a", 1), unlabelled("b", 3))
	f(nil, "generation 1 on [a b], claims [], conflict false", with3("a", replica), with3("b", replica))
	f(nil, "generation 0 on [], claims [a b], conflict true", with1("a", single), unlabelled("b", 1))
	f(nil, "generation 0 on [], claims [a b c d], conflict true", with1("a", single), unlabelled("b", 3), unlabelled("c", 3), unlabelled("d", 3))
	f(map[string]string{"down": ""}, "generation 0 on [], claims [down], conflict false", with1("new", none))
	f(nil, "generation 0 on [], claims [a b], conflict false", Node{Name: "a", StoreOffer: keeperapi.StoreOffer{Inbox: 1, External: true}},
		Node{Name: "b", StoreOffer: keeperapi.StoreOffer{Dir: "dir-b", Inbox: 1, External: true}})
}

func TestStoreServesWhileItsDiskRefusesTheLabel(t *testing.T) {
	var record *keeperapi.Stores
	relabelled := with1("a", keeperapi.DataSingle)
	relabelled.Dir = "other"
	for _, n := range []Node{unlabelled("a", 1), with1("a", keeperapi.DataSingle), unlabelled("a", 1), relabelled} {
		if record != nil && RoleOf(record.Of(""), "a", n.StoreOffer).Copies != 1 {
			t.Fatalf("%+v does not serve %+v", n, record)
		}
		record = Reconcile(record, fleetOf(n))
		if s := record.Of(""); s.Generation != 1 || s.Replicas[0].Dir != n.Dir {
			t.Fatalf("%+v is recorded as %+v", n, s)
		}
	}
}

func TestConflictOutlastsAStoppedNode(t *testing.T) {
	a, b := with1("a", keeperapi.DataSingle), with1("b", keeperapi.DataSingle)
	record := Reconcile(Reconcile(nil, fleetOf(a, b)), fleetOf(a))
	if !record.Of("").Conflict || RoleOf(record.Of(""), "a", a.StoreOffer).Copies != 0 {
		t.Fatalf("the running node has won: %s", summary(record))
	}
	record, _, no := Use(record, fleetOf(a, b), "b", false)
	if no != nil || record.Of("").Generation != 2 || RoleOf(record.Of(""), "b", b.StoreOffer) != (Role{Copies: 1}) {
		t.Fatalf("%s, %v", summary(record), no)
	}
}

func TestRemovalKeepsTheStore(t *testing.T) {
	a, b, c := with3("a", keeperapi.DataReplica), with3("b", keeperapi.DataReplica), with3("c", keeperapi.DataReplica)
	record := Reconcile(nil, fleetOf(a, b, c))
	f := func(node, want string, running ...Node) {
		t.Helper()
		fleet := fleetOf(running...)
		fleet.Locked = false
		got, no := Removal(record, fleet, node, "")
		if no != nil {
			got = "refused: " + no.Message
		}
		if !strings.Contains(got, want) || got != "" && want == "" {
			t.Errorf("%s: %q, want %q", node, got, want)
		}
	}
	f("gateway", "", a, b, c)
	f("c", "from 3 copies to 2", a, b)
	f("c", "moves to d", a, b, c, with3("d", keeperapi.DataNone))
	f("b", "so the store would stop", a, b)
	f("c", "no other running node", c)

	pair := fleetOf(a, b)
	pair.Removed["c"], pair.Locked = true, false
	record = Reconcile(record, pair)
	f("b", "pushctl store shrink a", a)
	a.Joined, a.Complete = true, record.Revision
	pair.Nodes[0] = a
	record = Reconcile(record, pair)
	f("b", "not yet known to have all", a) // c may still confirm messages with b
	pair.Locked = true
	record = Reconcile(record, pair)
	f("b", "not yet known to have all", a)
	pair.Nodes[0].Complete = record.Revision
	record = Reconcile(record, pair)
	f("b", "from 2 copies to 1", a)
}

func TestOnlyHoldersAreStoreNodes(t *testing.T) {
	record := Reconcile(nil, fleetOf(with1("a", keeperapi.DataSingle)))
	others := []keeperapi.Peer{{ID: "a", Inbox: 1}, {ID: "b", Inbox: 1}, keeperapi.Peer{ID: "c", Inbox: 1, Shard: "eu"}.SeenFrom("")}
	f := func(record *keeperapi.Stores, want string) {
		t.Helper()
		got := ""
		for _, p := range Mask(record, keeperapi.Peer{ID: "me"}, others) {
			if p.SeenFrom(p.Shard).Inbox > 0 {
				got += p.ID
			}
		}
		if got != want {
			t.Errorf("%s: the store nodes are %q, want %q", summary(record), got, want)
		}
	}
	f(record, "ac")
	f(nil, "c") // without a record, neither of two stores wins
}

func TestUseGoesBackToThreeReplicas(t *testing.T) {
	intact := fleetOf(with3("a", keeperapi.DataReplica), with3("b", keeperapi.DataReplica), with3("c", keeperapi.DataReplica))
	record := Reconcile(nil, intact)
	unmounted := fleetOf(with3("a", keeperapi.DataNone), with3("b", keeperapi.DataNone), with3("c", keeperapi.DataNone))
	for i := range unmounted.Nodes {
		unmounted.Nodes[i].Dir += "-empty"
	}
	record = Reconcile(record, unmounted)
	for i, r := range record.Of("").Replicas {
		unmounted.Nodes[i].Dir, unmounted.Nodes[i].Data = r.Dir, keeperapi.DataReplica
	}
	record = Reconcile(Reconcile(record, unmounted), intact)
	record, effect, no := Use(record, intact, "b", true)
	if no != nil || !strings.Contains(effect, "uses the messages on a, b, c") || RoleOf(record.Of(""), "c", intact.Nodes[2].StoreOffer) != (Role{Copies: 3}) {
		t.Errorf("%s, %v: %s", effect, no, summary(record))
	}
}

// grown returns three hosts that have stored messages, and their record.
func grown() (*Fleet, *keeperapi.Stores) {
	f := fleetOf(with3("a", keeperapi.DataReplica), with3("b", keeperapi.DataReplica), with3("c", keeperapi.DataReplica))
	for i := range f.Nodes {
		f.Nodes[i].Joined, f.Nodes[i].Writes = true, 9
	}
	return f, Reconcile(nil, f)
}

func TestCopyFromBeforeTheGrowthIsReplaced(t *testing.T) {
	f, record := grown()
	f.Nodes[0].Data, f.Nodes[0].Writes = keeperapi.DataSingle, 1
	if _, _, no := Use(record, f, "a", true); no == nil || !strings.Contains(no.Message, "the store on b, c works") {
		t.Errorf("an empty store replaces the working one: %v", no)
	}
	record = Reconcile(Reconcile(record, f), f)
	store := record.Of("")
	if role := RoleOf(store, "a", f.Nodes[0].StoreOffer); role.Start == "" || !role.Spare {
		t.Errorf("a has the role %+v in %+v", role, store)
	}
	if store.Generation != 2 || !store.Diverged {
		t.Errorf("the copy may have confirmed messages, but clients get no gap, or more than one: %+v", store)
	}
	record, _, no := Use(record, f, "b", false)
	if no != nil || record.Of("").Diverged || record.Of("").Generation != 2 {
		t.Errorf("after the operator has accepted that: %+v, %v", record, no)
	}
}

func TestUseSaysThatThePresentStoreWorks(t *testing.T) {
	f, record := grown()
	f.Nodes = append(f.Nodes, with1("d", keeperapi.DataSingle))
	if _, _, no := Use(record, f, "d", false); no == nil || !strings.Contains(no.Message, "store on a, b, c works. The fleet uses the messages on d.") {
		t.Errorf("the preview is %v", no)
	}
}

func TestUseAfterTheLossOfTwoDirectories(t *testing.T) {
	f, record := grown()
	f.Nodes[0], f.Nodes[2] = with3("a", keeperapi.DataNone), with3("c", keeperapi.DataNone)
	if next := Reconcile(record, f); next != record {
		t.Fatalf("one replica, which may lack messages, continues by itself: %+v", next)
	}
	record, effect, no := Use(record, f, "b", true)
	if no != nil || summary(record) != "generation 2 on [a b c], claims [], conflict false" || !strings.Contains(effect, "left are on b") {
		t.Errorf("%s, %v: %s", effect, no, summary(record))
	}
}

func TestDamagedReplicasAreRebuiltOneAtATime(t *testing.T) {
	a, b, c := with3("a", keeperapi.DataReplica), with3("b", keeperapi.DataReplica), with3("c", keeperapi.DataReplica)
	fleet := fleetOf(a, b, c)
	record := Reconcile(nil, fleet)
	f := func(want string, running ...Node) {
		t.Helper()
		fleet.Nodes = running
		record = Reconcile(record, fleet)
		starting := ""
		for _, n := range running {
			if RoleOf(record.Of(""), n.Name, n.StoreOffer).Start != "" {
				starting += n.Name
			}
		}
		if starting != want || record.Of("").Generation != 1 || Reconcile(record, fleet) != record {
			t.Fatalf("%q start empty, want %q: %+v", starting, want, record.Of(""))
		}
	}
	a.Rebuild, b.Rebuild = true, true
	silent := c
	silent.Silent = true
	f("", a, b)
	f("", a, b, silent)
	f("a", a, b, c)
	started, _ := record.Of("").On("a")
	a.Dir, a.Rebuild = started.Dir, false
	f("", a, b, c)
	a.Complete = record.Revision
	f("b", a, b, c)
}
