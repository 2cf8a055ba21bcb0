package membership

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/storeplan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
	"github.com/pushfleet/pushfleet/keeper/state"
)

var (
	simFirst = flag.Uint64("sim.first", 0, "the first seed of TestSimulatedStores")
	simSeeds = flag.Uint64("sim.seeds", 0, "the number of seeds of TestSimulatedStores")
)

// TestSimulatedStores lets hosts fail, come and go under stored traffic, and crash after any action of their life cycle.
// A confirmed message must stay in the fleet's
// store, unless a new generation gives clients a gap. A new generation needs a cause, and the store must work in the end.
func TestSimulatedStores(t *testing.T) {
	reached, actions := map[string]int{}, map[string]int{}
	seeds := cmp.Or(*simSeeds, testsize.Pick[uint64](600, 60))
	for seed := *simFirst; seed < *simFirst+seeds; seed++ {
		simulate(t, seed, func(_ *testing.T, s *scenario) {
			s.addHosts(seed)
			s.actions = actions
			if err := s.run(); err != nil {
				t.Errorf("seed %d: %v\n%s", seed, err, strings.Join(s.log, "\n"))
			}
			log := strings.Join(s.log, "")
			for what, text := range map[string]string{"growth": `"source"`, "two copies": `"complete"`, "shrink": `"shrinking"`, "replacement": `"generation":2`,
				"loss": "reports a loss", "restore": "is restored", "reboot": "reboots"} {
				if strings.Contains(log, text) {
					reached[what]++
				}
			}
		})
	}
	if t.Log(reached, actions); seeds >= 600 && (len(reached) < 7 || len(actions) < 13) {
		t.Errorf("the seeds reached only %v and %v", reached, actions)
	}
}

type scenario struct {
	world
	joined bool
	copies map[*host][]disk // backups of directories
	// excuses counts the events after which a new generation is right: data was destroyed, or the operator gave it up.
	excuses uint64
}

// simulate runs a test on virtual time, in a world that has keepers and no hosts yet.
func simulate(t *testing.T, seed uint64, test func(*testing.T, *scenario)) {
	synctest.Test(t, func(t *testing.T) {
		s := newEmptyScenario(seed, t.TempDir())
		defer func() {
			for _, h := range s.hosts {
				s.stop(h)
			}
		}()
		test(t, s)
	})
}

func newEmptyScenario(seed uint64, dir string) *scenario {
	s := &scenario{copies: map[*host][]disk{}}
	s.world = world{rand: rand.New(rand.NewPCG(seed, 1)), dir: dir, leases: map[string]time.Time{},
		trust: state.Trust{Hosts: map[string]state.Host{}, Removed: map[string]state.Removed{}}}
	s.trust.Secret.Current = "secret"
	s.actions = map[string]int{}
	s.elect()
	return s
}

func (s *scenario) addHosts(seed uint64) {
	switch seed % 3 {
	case 0:
		s.joined = true
		s.add(3, true)
	case 1:
		s.add(1, false)
	default:
		for range 3 {
			s.add(3, false)
		}
	}
	s.add(0, false)
}

func (s *scenario) run() error {
	if err := s.settle(); err != nil {
		return err
	}
	s.copies[s.hosts[0]] = []disk{s.hosts[0].disk}
	s.crashes = true
	for range 25 {
		s.disturb()
		for range []int{0, 1, 2, 5, 16}[s.rand.IntN(5)] {
			if err := s.stepWithTraffic(); err != nil {
				return err
			}
		}
	}
	if err := s.settle(); err != nil {
		return err
	}
	if s.excuses > 0 { // a replaced directory cannot always rule out a loss
		s.excuses += uint64(len(s.record.Losses))
	}
	if store := s.record.Of(""); store.Generation > 1+s.excuses {
		return fmt.Errorf("generation %d gives a needless gap", store.Generation)
	}
	return cmp.Or(s.fault, s.checkUsers(s.members()[0]))
}

func (s *scenario) members() []*host { return slices.DeleteFunc(slices.Clone(s.hosts), s.removed) }

func (s *scenario) stepWithTraffic() error {
	s.step()
	h := s.members()[s.rand.IntN(len(s.members()))]
	if !h.up {
		return nil
	}
	if s.rand.IntN(8) == 0 {
		s.visit(0, h)
	}
	if s.rand.IntN(3) == 0 {
		return nil
	}
	// A node that cannot reach the keepers does not learn that a fleet without a store has got one.
	if stored, ok := s.send(h); ok && !stored && s.record.Of("").Copies > 0 && h.told.Record.Of("").Generation == s.record.Of("").Generation {
		return fmt.Errorf("%s confirms a stored message without storing it", h.name)
	}
	return nil
}

func (s *scenario) disturb() {
	h := s.members()[s.rand.IntN(len(s.members()))]
	switch n := s.rand.IntN(26); {
	case n == 25:
		s.note("%s has a slow disk: %t", h.name, !h.slow)
		h.slow = !h.slow
	case n == 24:
		s.note("%s restarts, and cannot read a replica", h.name)
		h.disk.unreadable = h.disk.data == keeperapi.DataReplica
		s.start(h)
	case n == 23:
		s.restore(h)
	case n >= 21:
		s.replace(h)
	case n == 20:
		s.reboot(h)
	case n < 6 && h.up:
		s.note("%s stops", h.name)
		if n < 3 {
			s.shutDown(h)
		}
		s.stop(h)
	case n < 9 && !h.up:
		s.note("%s starts", h.name)
		s.start(h)
	case n == 6 && h.disk.data == keeperapi.DataReplica:
		s.note("%s finds damage", h.name)
		h.disk.damaged = true
	case n < 9:
		s.copies[h] = append(s.copies[h], h.disk)
	case n == 9:
		s.note("%s is cut off from the keepers: %t", h.name, !h.cutOff)
		h.cutOff = !h.cutOff
	case n == 10 && s.leader != nil:
		s.note("the keepers stop")
		s.leader = nil
	case n <= 11:
		s.note("the keepers elect a leader")
		s.elect()
	case n == 12:
		s.note("the power fails, and the nodes without a store lose their disks")
		s.elect()
		for _, h := range s.hosts {
			if s.stop(h); h.inbox == 0 {
				h.told = &keeperapi.Peers{}
				s.start(h)
			}
		}
	case n == 13 && s.rand.IntN(4) == 0:
		s.note("all directories are deleted, one after the other")
		s.excuses++
		for _, name := range s.record.Of("").Names() {
			s.note("%s loses its directory", name)
			s.stop(s.host(name))
			s.setDisk(s.host(name), disk{})
		}
		for _, name := range s.record.Of("").Names() {
			s.start(s.host(name))
			s.step()
		}
	case n == 13 && s.rand.IntN(4) == 0:
		s.loseTwo(h)
	case n == 13:
		s.damage(h)
	case n <= 16 && len(s.hosts) < 8:
		inbox := s.hosts[0].inbox
		if !s.joined || len(s.trust.Hosts) < 3 {
			s.add(inbox, s.joined)
		}
	case n <= 18:
		s.remove(h)
	default:
		s.use(h, s.rand.IntN(2) == 0)
	}
}

func (s *scenario) reboot(h *host) {
	s.note("%s reboots", h.name)
	s.stop(h)
	if h.disk.data == keeperapi.DataSingle && h.disk.stream != nil {
		h.disk.stream.reboot()
	}
	s.start(h)
}

// replace cuts the store's hosts off from the keepers. The operator takes them for lost, and chooses another host.
func (s *scenario) replace(h *host) {
	names := s.record.Of("").Names()
	if slices.Contains(names, h.name) {
		return
	}
	s.note("%v are cut off from the keepers", names)
	for _, name := range names {
		s.host(name).cutOff = true
	}
	for range 12 {
		s.step()
	}
	s.use(h, true)
}

// restore adds a backup of an older or a younger store, which has a follow between two messages.
func (s *scenario) restore(h *host) {
	disks := s.storeOf(h)
	if !h.up || disks == nil {
		return
	}
	first := uint64(time.Now().Add(-time.Duration(s.rand.IntN(300)) * time.Second).UnixMicro())
	s.note("a backup from position %d is restored", first)
	s.streamOf(h, disks).restore(stream{positions: []uint64{first, first + 1}, follow: first})
}

func (s *scenario) setDisk(h *host, d disk) {
	s.excuseUnreported(h)
	h.disk = d
}

// excuseUnreported is for a host that can no longer tell the keepers what it has confirmed in a replaced directory.
func (s *scenario) excuseUnreported(h *host) {
	if r, _ := s.record.Of("").On(h.name); r.Dir == h.disk.Dir {
		return
	}
	for id, m := range s.messages {
		if slices.Contains(m.hosts, h) && h.disk.messages.has(id) {
			s.messages[id].excused = true
		}
	}
}

// damage deletes a directory, or puts an earlier copy in its place. The keepers cannot notice a copy that lacks only
// the writes of the last moments, and no store survives the loss of a majority of its disks.
func (s *scenario) damage(h *host) {
	store := s.record.Of("")
	r, recorded := store.On(h.name)
	var backup disk
	if copies := s.copies[h]; len(copies) > 0 {
		backup = copies[s.rand.IntN(len(copies))]
	}
	othersIntact := !slices.ContainsFunc(store.Replicas, func(other keeperapi.Replica) bool {
		return other.Node != h.name && (s.removed(s.host(other.Node)) || s.host(other.Node).disk.Dir != other.Dir || len(s.missingAt(s.host(other.Node))) > 0)
	})
	if !recorded || !othersIntact || r.From != "" {
		return
	}
	s.stop(h)
	if backup.Dir == r.Dir && backup.Writes < r.Writes {
		s.note("%s is rolled back", h.name)
		s.setDisk(h, backup)
		h.told = new(*h.told)
		h.told.Record = s.record // otherwise it serves until it reaches the keepers
	} else {
		s.note("%s loses its directory", h.name)
		s.setDisk(h, disk{})
	}
	s.start(h)
	if store.Copies == 1 || store.Source != "" || len(store.Replicas) == 1 || h.disk.data == keeperapi.DataSingle {
		s.excuses++
	}
}

// loseTwo deletes the directories of the two replicas beside a survivor.
func (s *scenario) loseTwo(survivor *host) {
	names := s.record.Of("").Names()
	if len(names) < 3 || !slices.Contains(names, survivor.name) {
		return
	}
	s.excuses++
	for _, name := range names {
		if h := s.host(name); h != survivor && !s.removed(h) {
			s.note("%s loses its directory", name)
			s.stop(h)
			s.setDisk(h, disk{})
			s.start(h)
		}
	}
}

func (s *scenario) remove(h *host) {
	if s.leader == nil || h.inbox == 0 || s.joined && len(s.trust.Hosts) == 1 {
		return
	}
	record, f, _ := s.leader.Observe(s.record, &s.trust, s.connected)
	effect, no := storeplan.Removal(record, f, h.name, "")
	if no != nil {
		return
	}
	s.note("%s is removed: %s", h.name, effect)
	s.trust.Removed[h.name] = state.Removed{At: keeperapi.TimeOf(time.Now())}
	delete(s.trust.Hosts, h.name)
	s.excuseUnreported(h)
	s.stop(h)
}

func (s *scenario) use(h *host, force bool) bool {
	if s.leader == nil {
		return false
	}
	record, f, _ := s.leader.Observe(s.record, &s.trust, s.connected)
	next, effect, no := storeplan.Use(record, f, h.name, force)
	if no != nil {
		return false
	}
	s.note("store use %s: %s", h.name, effect)
	s.excuses += next.Of("").Generation - record.Of("").Generation
	s.commit(next)
	return true
}

// missingAt returns the messages of the current generation that none of the hosts has.
func (s *scenario) missingAt(hosts ...*host) (missing []int) {
	for id, m := range s.messages {
		has := func(h *host) bool { return h.disk.messages.has(id) }
		if m.generation == s.record.Of("").Generation && !m.excused && !slices.ContainsFunc(hosts, has) {
			missing = append(missing, id)
		}
	}
	return missing
}

// settle ends all faults. If the store stays closed, the operator follows the advice of pushctl status.
func (s *scenario) settle() error {
	s.note("all faults end")
	s.crashes = false
	s.elect()
	for _, h := range s.members() {
		h.cutOff = false
		h.slow = false
		if !h.up || h.disk.unreadable {
			h.disk.unreadable = false
			s.start(h)
		}
	}
	works := func() bool {
		s.stepUntilQuiet()
		return !slices.ContainsFunc(s.members(), func(h *host) bool { return s.storeOf(h) == nil })
	}
	if !works() {
		if !slices.ContainsFunc(s.log, func(line string) bool {
			return strings.Contains(line, "rolled back") || strings.Contains(line, "loses its") || strings.Contains(line, "is removed")
		}) {
			return fmt.Errorf("the store stays closed, although nothing was lost")
		}
		// Two replicas that have never had a third cannot open.
		opened := slices.DeleteFunc(s.intact(), func(name string) bool {
			d := s.host(name).disk
			return d.data == keeperapi.DataReplica && d.group == nil
		})
		// While a store grows, only its source has all messages.
		store := s.record.Of("")
		if 2*len(opened) > store.Copies && (store.Source == "" || slices.Contains(opened, store.Source)) {
			return fmt.Errorf("the store stays closed, although %v have its directories", opened)
		}
		for len(slices.DeleteFunc(s.members(), func(h *host) bool { return h.inbox == 0 })) < s.hosts[0].inbox && !s.joined {
			s.add(s.hosts[0].inbox, false)
		}
		if !works() && (!slices.ContainsFunc(s.members(), func(h *host) bool { return s.use(h, true) }) || !works()) {
			return fmt.Errorf("the operator cannot open the store")
		}
	}
	for _, h := range s.members() {
		if missing := s.missingAt(s.storeOf(h)...); len(missing) > 0 {
			return fmt.Errorf("the clients of %s get neither the messages %v nor a gap", h.name, missing)
		}
	}
	if store := s.record.Of(""); len(s.intact()) < len(store.Replicas) {
		return fmt.Errorf("the store works, but only %v of %v have a replica", s.intact(), store.Names())
	}
	if names := s.intact(); len(names) == 3 && slices.ContainsFunc(names, func(name string) bool { return s.host(name).disk.damaged }) {
		return fmt.Errorf("a damaged replica of %v is not rebuilt", names)
	}
	if store := s.record.Of(""); s.joined && len(s.trust.Hosts) == 3 && len(store.Replicas) != 3 && !s.hasSecondStore() {
		return fmt.Errorf("three hosts have %d replicas", len(store.Replicas))
	}
	return nil
}

// stepUntilQuiet steps until the record has stopped changing. The nodes and the leader act at random, so a long series
// of changes has no fixed length.
func (s *scenario) stepUntilQuiet() {
	const stepsMin, stepsMax, quietSteps = 30, 300, 15
	quiet := 0
	for i := 0; i < stepsMin || quiet < quietSteps && i < stepsMax; i++ {
		notes := len(s.log) // each new record adds one
		s.step()
		quiet++
		if len(s.log) > notes {
			quiet = 0
		}
	}
}

// intact returns the hosts that have their recorded directory, and have not yet to fill it.
func (s *scenario) intact() (names []string) {
	for _, r := range s.record.Of("").Replicas {
		if d := s.host(r.Node).disk; d.Dir == r.Dir && d.Writes >= r.Writes && r.Filling == 0 {
			names = append(names, r.Node)
		}
	}
	return names
}

// hasSecondStore reports a host that keeps the files of a former single store, which pushctl status reports.
func (s *scenario) hasSecondStore() bool {
	return slices.ContainsFunc(s.members(), func(h *host) bool {
		return h.member.Replicas() == 0 && (h.disk.data == keeperapi.DataSingle || h.disk.data == keeperapi.DataGrowing)
	})
}
