package membership

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/nodes"
	"github.com/pushfleet/pushfleet/keeper/state"
	"github.com/pushfleet/pushfleet/pushd/store/storelife"
)

// world runs the leader's real list and record, and a real Member for each node, with a model of their disks and
// of JetStream. Each step takes a second of virtual time.
type world struct {
	rand  *rand.Rand
	dir   string // the state directory of all nodes, which stays empty
	log   []string
	ids   int
	hosts []*host

	leader  *nodes.Peers // nil while the keepers are down
	record  *keeperapi.Stores
	trust   state.Trust
	leases  map[string]time.Time
	frame   *[]byte // the last that was decoded
	decoded *keeperapi.Peers

	messages []confirmed
	users    [2]user        // the second does not connect before the end
	crashes  bool           // a node may crash after each action
	actions  map[string]int // see process.did
	fault    error
}

// confirmed is a message whose publisher was told success.
type confirmed struct {
	generation uint64  // of the keepers' record at that time
	hosts      []*host // that have stored it
	// excused is set if these were removed, or lost their disks, before they learned that they had been replaced.
	excused bool
}

type host struct {
	name   string
	inbox  int
	joined bool
	disk   disk
	side   map[string][]byte // the files beside the directory, by name
	told   *keeperapi.Peers  // as in fleet.json

	slow       bool     // its store is large, and work on its disk takes several steps
	readOnly   bool     // its disk refuses writes
	firewalled bool     // its replica accepts no connection
	portRaces  int      // how often another process will take its ports
	aside      []string // the directories that StartEmpty has moved aside

	up, cutOff, connected bool
	frame                 *[]byte // the last of this session
	*process                      // the running one, or the last
}

type disk struct {
	storelife.Label
	data       keeperapi.StoreData
	written    int64 // the time of the last write
	stream     *stream
	damaged    bool // its node asks for a rebuild, whatever the state of the other replicas
	unreadable bool // a replica does not open
	messages   messageSet
	group      *group // of a replica that has joined one
}

// group is a JetStream cluster. It has the directories of its members.
type group [3]string

// messageSet has a bit for each message of a run.
type messageSet [7]uint64

func (s *messageSet) add(id int)      { s[id/64] |= 1 << (id % 64) }
func (s *messageSet) has(id int) bool { return s[id/64]&(1<<(id%64)) != 0 }

func (s *messageSet) merge(other messageSet) {
	for i := range s {
		s[i] |= other[i]
	}
}

func (w *world) newID() string {
	w.ids++
	return fmt.Sprint("id", w.ids)
}

func (w *world) note(format string, args ...any) { w.log = append(w.log, fmt.Sprintf(format, args...)) }

func (w *world) add(inbox int, joined bool) *host {
	h := &host{name: fmt.Sprint("n", len(w.hosts)+1), inbox: inbox, joined: joined, told: &keeperapi.Peers{}, side: map[string][]byte{}}
	w.hosts = append(w.hosts, h)
	if joined {
		w.trust.Hosts[h.name] = state.Host{Keeper: true}
	}
	w.note("add %s with --inbox %d", h.name, inbox)
	w.start(h)
	return h
}

func (w *world) elect() {
	w.leader = &nodes.Peers{}
	w.leader.Lead()
	for _, h := range w.hosts {
		h.connected = false
	}
}

func (w *world) removed(h *host) bool { return w.trust.Refuses(h.name) != nil }

// step lets the leader and each node act, in some order and not always.
func (w *world) step() {
	pass(time.Second)
	for _, i := range w.rand.Perm(len(w.hosts)) {
		if h := w.hosts[i]; h.up && w.rand.IntN(5) > 0 {
			w.talk(h)
			h.act()
		}
		if w.rand.IntN(len(w.hosts)) == 0 {
			w.lead()
		}
	}
	w.replicate()
	synctest.Wait()
}

func (w *world) talk(h *host) {
	if w.leader == nil || h.cutOff || w.removed(h) {
		h.connected = false
		return
	}
	me := h.me
	if h.connected {
		w.leader.Update(&me, h.name, h.me.Epoch)
	} else {
		h.frame = nil
		w.leader.Hello(&keeperapi.Hello{Join: keeperapi.Join{ID: h.name, Epoch: h.me.Epoch}, Peer: &me, Secret: h.told.Secret, Stores: h.told.Stores, Record: h.told.Record})
	}
	h.connected, w.leases[h.name] = true, time.Now().Add(10*time.Second)
	frame, _ := w.leader.Frame.Get()
	if frame == nil || frame == h.frame {
		return
	}
	if h.frame = frame; frame != w.frame {
		var f keeperapi.KeeperFrame
		if err := json.Unmarshal(*frame, &f); err != nil {
			panic(err)
		}
		w.frame, w.decoded = frame, f.Peers
	}
	now := new(*w.decoded)
	now.Current = h.told.Current || slices.ContainsFunc(now.List, func(p keeperapi.Peer) bool { return p.ID == h.name && p.Epoch == h.me.Epoch })
	now.List = slices.DeleteFunc(slices.Clone(now.List), func(p keeperapi.Peer) bool { return p.ID == h.name })
	now.Partial = now.Partial && (h.told.Secret == "" || h.told.Partial)
	h.told = now
	h.list.Set(now)
	synctest.Wait()
}

func (w *world) connected(name string) bool { return w.host(name).connected }

func (w *world) lead() {
	if w.leader == nil {
		return
	}
	connected := w.connected
	alive := map[string]bool{}
	for name, until := range w.leases {
		if until.After(time.Now()) && !w.removed(w.host(name)) {
			alive[name] = connected(name)
		}
	}
	w.leader.Follow(&w.trust, keeperapi.TimeOf(time.Now()))
	w.leader.Sweep(alive, connected, time.Now())
	if next, claims := w.leader.NextRecord(w.record, &w.trust, connected, time.Now()); next != nil {
		w.commit(next)
		w.leader.Recorded(claims, time.Now())
	}
	w.leader.Publish(w.record, connected, time.Now())
}

func (w *world) commit(next *keeperapi.Stores) {
	if w.record == nil || next.Revision != w.record.Revision {
		store := next.Of("")
		store.Former = nil
		text, _ := json.Marshal(store)
		w.note("  record %s", text)
	}
	w.record = next
}

func (w *world) host(name string) *host {
	return w.hosts[slices.IndexFunc(w.hosts, func(h *host) bool { return h.name == name })]
}

// replicas returns the running replicas that h has in its record.
func (w *world) replicas(h *host) (running []*host) {
	for _, r := range h.told.Record.Of("").Replicas {
		if other := w.host(r.Node); other.up && other.open == 3 && other.disk.Dir == r.Dir && !w.removed(other) {
			running = append(running, other)
		}
	}
	return running
}

// cluster returns the running members of h's group.
func (w *world) cluster(h *host) []*host {
	g := h.disk.group
	return slices.DeleteFunc(slices.Clone(w.hosts), func(other *host) bool {
		return g == nil || !slices.Contains(g[:], other.disk.Dir) || other.disk.group != g || !other.up || other.open != 3 || w.removed(other)
	})
}

// replicate forms a group of three new replicas. A majority of a group catches up, and replaces a silent member.
func (w *world) replicate() {
	for _, h := range w.hosts {
		recorded := w.replicas(h)
		if !slices.Contains(recorded, h) || w.rand.IntN(3) == 0 {
			continue
		}
		fresh := slices.DeleteFunc(slices.Clone(recorded), func(other *host) bool { return other.disk.group != nil })
		if len(fresh) == 3 && !slices.ContainsFunc(fresh, func(other *host) bool { return !slices.Equal(w.replicas(other), recorded) }) {
			g := &group{fresh[0].disk.Dir, fresh[1].disk.Dir, fresh[2].disk.Dir}
			fresh[0].disk.group, fresh[1].disk.group, fresh[2].disk.group = g, g, g
		}
		members := w.cluster(h)
		if len(members) < 2 || !slices.Contains(members, h) {
			continue
		}
		store := h.told.Record.Of("")
		for i, dir := range h.disk.group {
			silent := !slices.ContainsFunc(members, func(m *host) bool { return m.disk.Dir == dir })
			if silent && len(fresh) == 1 && !slices.ContainsFunc(store.Replicas, func(r keeperapi.Replica) bool { return r.Dir == dir }) {
				h.disk.group[i], fresh[0].disk.group = fresh[0].disk.Dir, h.disk.group
				members, fresh = append(members, fresh[0]), nil
			}
		}
		for _, other := range members {
			h.disk.messages.merge(other.disk.messages)
			h.disk.stream = cmp.Or(h.disk.stream, other.disk.stream)
		}
		for _, other := range members {
			other.disk.messages.merge(h.disk.messages)
			other.disk.stream = h.disk.stream
		}
		if len(members) == 3 && h.disk.data == keeperapi.DataGrowing {
			h.disk.data = keeperapi.DataReplica
		}
		h.catchUp()
	}
}

// storeOf returns the disks to which a node's stored message goes, or nil if it cannot reach a store. The node knows
// only what its Member has told its engine.
func (w *world) storeOf(h *host) []*host {
	e := h.member.Engine()
	if e == nil || e.Held() || h.open == 3 && h.disk.data == keeperapi.DataGrowing {
		return nil
	}
	peers, _ := e.Peers()
	peers = slices.Concat([]keeperapi.Peer{{ID: h.name, Inbox: h.open}}, peers)
	for _, p := range peers {
		switch at := w.host(p.ID); {
		case p.Inbox == 0 || !at.up || w.removed(at):
		case p.Inbox == 1 && at.open == 1:
			return []*host{at}
		case p.Inbox == 3 && at.open == 3 && len(w.cluster(at)) >= 2 && at.told.Record.Of("").Source == "":
			return w.cluster(at)
		}
	}
	return nil
}

// send publishes a stored message. It reports whether the message was stored, and whether it was confirmed.
func (w *world) send(h *host) (stored, ok bool) {
	disks := w.storeOf(h)
	if disks == nil {
		return false, h.inbox == 0 && !h.member.ExpectsStore()
	}
	w.append(w.streamOf(h, disks))
	if len(disks) == 3 && w.rand.IntN(2) == 0 { // a majority is enough
		late := w.rand.IntN(3)
		disks = slices.Delete(disks, late, late+1)
	}
	store := w.record.Of("")
	generation := store.Generation
	if store.Source == "" && slices.ContainsFunc(store.Replicas, func(r keeperapi.Replica) bool { return r.From != "" && r.Filling == 0 }) {
		generation-- // the new store has not opened, so its gap comes after this message
	}
	pass(time.Nanosecond) // so that the write is later than every label
	for _, at := range disks {
		at.disk.messages.add(len(w.messages))
		at.disk.written = time.Now().UnixNano()
		at.position++
	}
	w.messages = append(w.messages, confirmed{generation: generation, hosts: disks})
	return true, true
}

// pass advances virtual time, and waits for the goroutines that this wakes.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}
