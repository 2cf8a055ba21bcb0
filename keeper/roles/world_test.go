package roles_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/storeplan"
	"github.com/pushfleet/pushfleet/keeper/roles"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// flaws selects rules of releases 0.5.0 and 0.6.0.
type flaws struct {
	fixedRoles     bool // a host that joins without a keeper offers nothing
	removedByName  bool // a removal is forgotten when the name is reused
	sessionDecides bool // any process gets a name that has no session
	twoPlanners    bool // the store takes any host, and a host without a keeper is called a spare
	freeMoves      bool // any process can change its host's address
}

// world runs the keepers' real state and their real decisions, with a model of the machines. A step takes a second.
type world struct {
	flaws
	rand  *rand.Rand
	now   int
	ids   int
	log   []string
	fault error

	machines   []*machine
	state      *state.State
	record     *keeperapi.Stores
	registered map[string]lease
	ledAt      int
	hadLeader  bool

	stats    pushdapi.Stats // reused, because it is large
	survived bool
}

// lease is the registration of a node.
type lease struct {
	process int
	until   int
}

type machine struct {
	name, hash string
	original   *machine // of a copied disk
	moves      bool     // a copy on which pushctl readdress has run
	offer      keeperapi.StoreOffer
	voter      bool

	up, connected    bool
	process, started int
	slow             int // the steps that it has missed in a row
}

const leaseSteps = 10

func newWorld(seed uint64, f flaws) *world {
	return &world{flaws: f, rand: rand.New(rand.NewPCG(seed, 2)), state: state.New(), registered: map[string]lease{}, hadLeader: true}
}

func (w *world) note(format string, args ...any) { w.log = append(w.log, fmt.Sprintf(format, args...)) }

func (w *world) fail(format string, args ...any) {
	w.fault = cmp.Or(w.fault, fmt.Errorf(format, args...))
}

func (w *world) newID() string {
	w.ids++
	return fmt.Sprint("id", w.ids)
}

func (w *world) apply(op state.Op, body any) {
	text, err := state.Encode(state.Command{Op: op, At: 1, Body: body})
	var r keeperapi.Result
	if err := cmp.Or(err, json.Unmarshal(w.state.Apply(0, text), &r)); err != nil || r.Error != nil {
		w.fail("%s: %v, %v", op, err, r.Error)
	}
}

func (w *world) applicant(name string) keeperapi.Applicant {
	id := w.newID()
	return keeperapi.Applicant{Name: name, Address: id, Hash: keeperapi.HashToken(id), NodeKey: []byte(id), KeeperKey: []byte(id)}
}

func (w *world) found() {
	a := w.applicant("gw-0")
	w.apply(state.OpFound, keeperapi.Founding{CA: keeperapi.CA{Key: "key"}, Secret: "secret", Host: a, AdminHash: keeperapi.HashToken("admin")})
	w.add(a).voter = true
	w.steps(15)
}

func (w *world) join(name string, gateway bool) {
	if _, taken := w.state.Trust().Hosts[name]; taken || !w.hasMajority("") {
		return
	}
	if w.state.Trust().Refuses(name) != nil {
		if !roles.NameReusable(w.record, name) {
			return
		}
		w.note("reuse the name %s", name)
	}
	invitation, a := keeperapi.HashToken(w.newID()), w.applicant(name)
	if gateway { // its node offers a directory all the same
		w.apply(state.OpAdmit, state.Admission{Applicant: a, Invitation: "template"})
	} else {
		w.apply(state.OpInvite, keeperapi.Invitation{Hash: invitation, Expires: 2})
		w.apply(state.OpEnroll, state.Enrollment{Applicant: a, Invitation: invitation})
	}
	if m := w.add(a); w.rand.IntN(4) == 0 { // it starts its programs later
		w.stop(m)
	}
}

func (w *world) add(a keeperapi.Applicant) *machine {
	m := &machine{name: a.Name, hash: a.Hash, offer: keeperapi.StoreOffer{Dir: w.newID(), Inbox: 3, Joined: true}}
	if w.fixedRoles && !w.state.Trust().Hosts[a.Name].Keeper {
		m.offer.Inbox = 0
	}
	w.machines = append(w.machines, m)
	w.boot(m)
	return m
}

func (w *world) boot(m *machine) {
	w.note("boot %s", m.name)
	w.ids++
	m.up, m.connected, m.process, m.started, m.offer.Complete = true, false, w.ids, w.now, 0
}

// stop also stops the machine's copies, which could rightly take its place.
func (w *world) stop(m *machine) {
	w.note("stop %s", m.name)
	for _, other := range w.machines {
		if other == m || other.original == m {
			other.up, other.connected = false, false
		}
	}
}

func (w *world) elect() {
	w.note("elect a leader")
	w.ledAt = w.now
	for _, m := range w.machines {
		m.connected = false
	}
}

// of returns the original machine of a host.
func (w *world) of(h state.Host) *machine {
	return w.machines[slices.IndexFunc(w.machines, func(m *machine) bool { return m.hash == h.Hash })]
}

func (w *world) session(name string) *machine {
	if i := slices.IndexFunc(w.machines, func(m *machine) bool { return m.name == name && m.connected }); i >= 0 {
		return w.machines[i]
	}
	return nil
}

func (w *world) hasMajority(without string) bool {
	voters, running := 0, 0
	for name, h := range w.state.Trust().Hosts {
		if m := w.of(h); m.voter && name != without {
			if voters++; m.up {
				running++
			}
		}
	}
	return 2*running > voters
}

func (w *world) fleet() *roles.Fleet {
	t := w.state.Trust()
	f := &roles.Fleet{Record: w.record, Leaving: t.Leaving(), Keepers: map[string]bool{}, Standby: map[string]bool{}}
	f.Fleet = storeplan.Fleet{Removed: map[string]bool{}, Locked: true, Hosts: len(t.Keepers()), States: t.States(), NewID: w.newID}
	for name := range t.Removed {
		f.Removed[name] = true
	}
	for _, name := range slices.Sorted(maps.Keys(t.Hosts)) {
		m, session := w.of(t.Hosts[name]), w.session(name)
		f.Keepers[name] = t.Hosts[name].Keeper
		f.Standby[name] = m.up && !m.voter && !w.fixedRoles
		if m.voter {
			f.Raft = append(f.Raft, keeperapi.Member{ID: name, Voter: true, Known: true, OK: m.up})
		}
		if session == nil && w.registered[name].until <= w.now {
			continue
		}
		m = cmp.Or(session, m)
		n := storeplan.Node{Name: name, Silent: session == nil, StoreOffer: m.offer}
		n.Recent = w.now-m.started < 60
		f.Nodes = append(f.Nodes, n)
	}
	return f
}

// lead takes the leader's steps for the stores and for the hosts, which run independently of each other.
func (w *world) lead() {
	t, f := w.state.Trust(), w.fleet()
	nodes := f.Fleet
	if w.twoPlanners {
		nodes.States = nil
	}
	if w.rand.IntN(4) > 0 {
		f.Record = storeplan.Reconcile(w.record, &nodes)
		w.setRecord(f.Record)
	}
	switch step := roles.Next(f); {
	case step.Promote != "":
		w.note("promote %s", step.Promote)
		w.checkNewRole(step.Promote)
		w.apply(state.OpPromote, state.Promotion{Hash: t.Hosts[step.Promote].Hash})
	case step.Members != nil:
		roster := state.Roster{Leaving: t.Roster.Leaving}
		for _, name := range step.Members {
			roster.Members = append(roster.Members, t.Hosts[name].Hash)
		}
		w.apply(state.OpDocument, state.RosterDocument(roster, ""))
	case step.Record != nil:
		w.note("move a replica with %d hosts leaving", len(f.Leaving))
		w.setRecord(step.Record)
	case step.Remove != "":
		w.checkDeparture(f, step.Remove)
		w.removeNow(step.Remove)
	}
}

func (w *world) setRecord(next *keeperapi.Stores) {
	filling := 0
	for _, r := range next.Of("").Replicas {
		if old, _ := w.record.Of("").On(r.Node); old.Dir != r.Dir {
			w.checkNewRole(r.Node)
		}
		if r.Filling > 0 && next.Of("").Source == "" {
			filling++
		}
	}
	if next != w.record && filling > 1 && w.record.Of("").Source == "" && !slices.Equal(next.Of("").Names(), w.record.Of("").Names()) {
		w.fail("two replicas move at once")
	}
	w.record = next
}

// steps lets the leader and the machines act in some order. A machine misses at most two steps in a row.
func (w *world) steps(n int) {
	for range n {
		w.now++
		led := w.hasMajority("")
		if led != w.hadLeader {
			w.elect()
		}
		if w.hadLeader = led; !led {
			continue
		}
		for _, i := range w.rand.Perm(len(w.machines)) {
			m := w.machines[i]
			if m.slow++; m.up && (m.slow > 2 || w.rand.IntN(3) > 0) {
				m.slow = 0
				w.talk(m)
			}
		}
		w.lead()
		w.checkSpares()
	}
}

// talk is the model of a node's session and of its renewals.
func (w *world) talk(m *machine) {
	t := *w.state.Trust()
	if w.removedByName {
		t.Departed = nil
	}
	host, known := t.HostByHash(m.hash)
	if !known {
		if t.RemovedByHash(m.hash) == nil {
			w.fail("%s does not learn of its removal", m.name)
		}
		w.note("refuse the removed %s", m.name)
		w.stop(m)
		return
	}
	if l, leased := w.registered[m.name]; !m.connected {
		claim := roles.Claim{AtHome: m.original == nil, Heard: w.session(m.name) != nil, Leased: l.until > w.now || w.now-w.ledAt < leaseSteps/2}
		m.connected = !leased || l.process == m.process || claim.Granted() || w.sessionDecides && !claim.Heard
		switch {
		case m.original == nil:
		case m.connected:
			w.fail("a copy takes the session of %s", m.name)
		case m.moves && (claim.Granted() || w.freeMoves):
			w.fail("a copy takes the address of %s", m.name)
		case m.moves:
			w.note("refuse the move of %s", m.name)
		default:
			w.note("refuse the copy of %s", m.name)
		}
	}
	if m.connected {
		w.registered[m.name] = lease{m.process, w.now + leaseSteps}
		m.voter = host.Keeper
		w.serve(m)
	}
}

// serve is the model of a node's directory, and of the replication between directories.
func (w *world) serve(m *machine) {
	store, o := w.record.Of(""), &m.offer
	running := 0
	for _, r := range store.Replicas {
		if other := w.session(r.Node); other != nil && other.offer.Dir == r.Dir {
			running++
		}
	}
	own, _ := store.On(m.name)
	switch role := storeplan.RoleOf(store, m.name, *o); {
	case role.Start != "" && !role.Spare:
		o.Dir, o.Data = role.Start, keeperapi.DataSingle
	case role.Start != "":
		o.Dir, o.Data = role.Start, keeperapi.DataReplica
	case role.Shrink:
		o.Data = keeperapi.DataSingle
	case role.Copies == 1 && len(store.Joining) > 0:
		o.Data = keeperapi.DataGrowing
	case role.Copies == 3 && running == 3 && o.Data == keeperapi.DataGrowing:
		o.Data = keeperapi.DataReplica
	case role.Copies == 3 && running == len(store.Replicas):
		o.Complete = max(o.Complete, own.Filling, store.Sealed)
	}
}
