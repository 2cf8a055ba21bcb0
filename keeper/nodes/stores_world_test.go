package nodes

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/storelife"
	"github.com/pushfleet/pushfleet/internal/storeplan"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// world runs the leader's real list and record, and the nodes' real life cycle, with a model of their disks and
// of JetStream. Each step takes a second of virtual time.
type world struct {
	rand  *rand.Rand
	now   time.Time
	log   []string
	ids   int
	hosts []*host

	leader  *peers // nil while the keepers are down
	record  *keeperapi.Stores
	trust   state.Trust
	leases  map[string]time.Time
	frame   *[]byte // the last that was decoded
	decoded *keeperapi.Peers

	messages []confirmed
	users    [2]user // the second does not connect before the end
	crashes  bool    // a node may crash after each action
	actions  map[storelife.Action]int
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
	loss   string           // as in the file beside the directory
	told   *keeperapi.Peers // as in fleet.json

	up, cutOff, connected bool
	epoch                 string
	frame                 *[]byte // the last of this session
	started               time.Time
	role                  storeplan.Role
	complete              uint64
	open                  int
	stored, crashed       bool
	inspection            storelife.Inspection
}

type disk struct {
	storelife.Label
	data     keeperapi.StoreData
	written  int64 // the time of the last write
	stream   *stream
	damaged  bool // its node asks for a rebuild, whatever the state of the other replicas
	messages messageSet
	group    *group // of a replica that has joined one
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
	h := &host{name: fmt.Sprint("n", len(w.hosts)+1), inbox: inbox, joined: joined, told: &keeperapi.Peers{}}
	w.hosts = append(w.hosts, h)
	if joined {
		w.trust.Hosts[h.name] = state.Host{Keeper: true}
	}
	w.note("add %s with --inbox %d", h.name, inbox)
	w.start(h)
	return h
}

func (w *world) start(h *host) {
	h.up, h.epoch, h.started, h.complete, h.role = true, w.newID(), w.now, 0, storeplan.Role{}
	h.told = new(*h.told)
	h.told.Current = false
	h.crashed = h.disk.Uncounted != 0
	h.inspection = storelife.NotInspected
	if h.disk.data == keeperapi.DataNone {
		h.disk = disk{Label: storelife.Label{Dir: w.newID()}}
	}
}

// shutDown is stop without a crash.
func (w *world) shutDown(h *host) {
	if h.up {
		w.act(h, true)
	}
	w.stop(h)
}

func (w *world) stop(h *host) {
	h.open = 0
	h.up, h.connected, h.stored, h.role = false, false, false, storeplan.Role{}
}

func (w *world) elect() {
	w.leader = &peers{}
	w.leader.lead()
	for _, h := range w.hosts {
		h.connected = false
	}
}

func (w *world) removed(h *host) bool { return w.trust.Refuses(h.name) != nil }

func (w *world) offer(h *host) keeperapi.StoreOffer {
	o := keeperapi.StoreOffer{Dir: h.disk.Dir, Data: h.disk.data, Writes: h.disk.Writes, Inbox: h.inbox, Joined: h.joined,
		Recent: w.now.Sub(h.started) < time.Minute, Complete: h.complete, Rebuild: h.disk.damaged && h.open == 3,
		Unchecked: h.inspection == storelife.Written, Loss: h.loss}
	if o.Data == keeperapi.DataSingle && h.inbox == 3 && !h.joined {
		o.Data = keeperapi.DataGrowing
	}
	return o
}

func (w *world) peer(h *host) keeperapi.Peer {
	p := keeperapi.Peer{ID: h.name, Epoch: h.epoch, Address: h.name, Store: w.offer(h), Inbox: h.role.Copies}
	if h.role.Spare {
		p.Inbox = 3
	}
	if p.Inbox == 3 {
		p.Copies = h.name
	}
	p.Brings = h.role.Copies == 3 && p.Store.Data == keeperapi.DataGrowing
	return p
}

// step lets the leader and each node act, in some order and not always.
func (w *world) step() {
	w.now = w.now.Add(time.Second)
	for _, i := range w.rand.Perm(len(w.hosts)) {
		if h := w.hosts[i]; h.up && w.rand.IntN(5) > 0 {
			w.talk(h)
			w.act(h, false)
		}
		if w.rand.IntN(len(w.hosts)) == 0 {
			w.lead()
		}
	}
	w.replicate()
}

func (w *world) talk(h *host) {
	if w.leader == nil || h.cutOff || w.removed(h) {
		h.connected = false
		return
	}
	me := w.peer(h)
	if h.connected {
		w.leader.update(&me, h.name, h.epoch)
	} else {
		h.frame = nil
		w.leader.hello(&keeperapi.Hello{Join: keeperapi.Join{ID: h.name, Epoch: h.epoch}, Peer: &me, Secret: h.told.Secret, Stores: h.told.Stores, Record: h.told.Record})
	}
	h.connected, w.leases[h.name] = true, w.now.Add(10*time.Second)
	frame, _ := w.leader.told.Get()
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
	now.Current = h.told.Current || slices.ContainsFunc(now.List, func(p keeperapi.Peer) bool { return p.ID == h.name && p.Epoch == h.epoch })
	now.List = slices.DeleteFunc(slices.Clone(now.List), func(p keeperapi.Peer) bool { return p.ID == h.name })
	now.Partial = now.Partial && (h.told.Secret == "" || h.told.Partial)
	h.told = now
}

func (w *world) connected(name string) bool { return w.host(name).connected }

func (w *world) lead() {
	if w.leader == nil {
		return
	}
	connected := w.connected
	alive := map[string]bool{}
	for name, until := range w.leases {
		if until.After(w.now) && !w.removed(w.host(name)) {
			alive[name] = connected(name)
		}
	}
	w.leader.follow(&w.trust, keeperapi.TimeOf(w.now))
	w.leader.look(alive, connected, w.now)
	if next, claims := w.leader.nextRecord(w.record, &w.trust, connected, w.now); next != nil {
		w.commit(next)
		w.leader.recorded(claims, w.now)
	}
	w.leader.tell(w.record, connected, w.now)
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

// tick returns a time that is later than all earlier ones.
func (w *world) tick() int64 {
	w.now = w.now.Add(1)
	return w.now.UnixNano()
}

func (w *world) facts(h *host, stopping bool) *storelife.Facts {
	f := &storelife.Facts{Node: h.name, Peers: h.told, Offer: w.offer(h), Label: h.disk.Label, Role: h.role, Open: h.open,
		Barred: stopping, Met: true, Quorum: true, Stored: h.stored, Crashed: h.crashed, Inspection: h.inspection}
	for _, other := range w.hosts {
		if other.up {
			f.Reached = append(f.Reached, other.name)
		}
	}
	return f
}

// act runs a node's life cycle until it waits or crashes. The keepers may hear from the node between two actions.
func (w *world) act(h *host, stopping bool) {
	const actionsMax = 30
	for range actionsMax {
		step := storelife.Next(w.facts(h, stopping))
		if step.Action == storelife.Wait {
			return
		}
		w.actions[step.Action]++
		w.execute(h, step)
		if h.connected && h.role.Copies == h.open && w.rand.IntN(4) == 0 {
			w.talk(h)
		}
		if w.crashes && w.rand.IntN(30) == 0 {
			w.note("%s crashes after the action %q", h.name, step.Action)
			w.stop(h)
			w.start(h)
			return
		}
	}
	w.fault = fmt.Errorf("the life cycle of %s does not come to rest", h.name)
}

// execute is the model of pushd/control/membership.
func (w *world) execute(h *host, step storelife.Step) {
	d := &h.disk
	if h.open > 0 && slices.Contains([]storelife.Action{storelife.Open, storelife.Inspect, storelife.StartEmpty, storelife.Shrink}, step.Action) {
		w.fault = fmt.Errorf("%s takes the action %q while its store is open", h.name, step.Action)
	}
	switch step.Action {
	case storelife.Announce:
		h.role = step.Role
	case storelife.Open:
		d.Label = d.Opened(w.tick(), step.Role.Copies, h.told.Current)
		h.open = step.Role.Copies
		h.inspection = storelife.NotInspected
	case storelife.Close:
		h.open = 0
	case storelife.Count:
		d.Label = d.Counted(w.tick())
		h.stored, h.crashed = false, false
	case storelife.Relabel:
		d.Label = step.Label
	case storelife.Inspect:
		h.inspection = storelife.Untouched
		if d.written > step.Since {
			h.inspection = storelife.Written
		}
	case storelife.Report:
		h.loss = step.Loss
		if h.loss != "" {
			w.note("%s reports a loss", h.name)
		}
	case storelife.StartEmpty:
		*d = disk{Label: storelife.Label{Dir: step.Role.Start}, data: keeperapi.DataSingle}
		if step.Role.Spare {
			d.data = keeperapi.DataReplica
		}
		h.stored, h.crashed = false, false
		h.complete = 0
		h.inspection = storelife.NotInspected
	case storelife.Shrink:
		d.data, d.group = keeperapi.DataSingle, nil
	case storelife.Grow:
		d.data = keeperapi.DataGrowing
	}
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
		if len(members) == 3 && w.offer(h).Data == keeperapi.DataGrowing {
			h.disk.data = keeperapi.DataReplica
		}
		own, _ := store.On(h.name)
		h.complete = max(h.complete, own.Filling, store.Sealed)
	}
}

// storeOf returns the disks to which a node's stored message goes, or nil if it cannot reach a store.
func (w *world) storeOf(h *host) []*host {
	me := w.peer(h)
	peers := storeplan.Mask(h.told.Record, me, h.told.List)
	if slices.Contains(storeplan.Holders(h.told.Record.Of(""), append(slices.Clone(h.told.List), me)), h.name) {
		peers = append([]keeperapi.Peer{me}, peers...)
	}
	if slices.ContainsFunc(peers, func(p keeperapi.Peer) bool { return p.Brings }) {
		return nil
	}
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

// expectsStore is the model of membership.Member.ExpectsStore.
func (w *world) expectsStore(h *host) bool {
	return h.inbox > 0 || len(h.told.Stores) > 0 || h.told.Secret == "" || h.told.Partial ||
		slices.ContainsFunc(h.told.List, func(p keeperapi.Peer) bool { return p.Inbox > 0 })
}

// send publishes a stored message. It reports whether the message was stored, and whether it was confirmed.
func (w *world) send(h *host) (stored, ok bool) {
	disks := w.storeOf(h)
	if disks == nil {
		return false, !w.expectsStore(h)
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
	for _, at := range disks {
		at.disk.messages.add(len(w.messages))
		at.disk.written = w.tick()
		at.stored = true
	}
	w.messages = append(w.messages, confirmed{generation: generation, hosts: disks})
	return true, true
}
