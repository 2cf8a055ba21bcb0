package manager

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// payloadOverhead is what the store adds to a message's data at most.
const payloadOverhead = 2 << 10

// storeProblems lists the faults of the NATS server and the store. It may wait for the disk.
func (r *Manager) storeProblems() (all []pushdapi.Problem) {
	add := func(code, format string, args ...any) {
		all = append(all, pushdapi.Problem{Code: code, Message: fmt.Sprintf(format, args...)})
	}
	e, maxPayload := r.c.Directory.Engine(), int64(0)
	if e != nil {
		var err error
		if maxPayload, err = e.External(); err != nil {
			add(pushdapi.ProblemNATSUnreachable, "%s; check the server and --nats", err)
		}
	}
	if dir := r.c.Directory.UnusedStore(); dir != "" && r.c.Number == 0 {
		add(pushdapi.ProblemStoreUnused, "this node has a store in %s, but runs without --inbox; restart it with its former --inbox; to run without a store, delete that folder and restart the other nodes", dir)
	}
	if !r.Keeps() {
		if advice := r.missingStore(); advice != "" {
			add(pushdapi.ProblemStoreUnavailable, "stored messages are refused: %s", advice)
		}
		return all
	}
	b, store := r.now.Load(), r.c.Record.Store(r.c.Shard)
	switch {
	case b == nil || !r.hasReplica() || !b.Ready():
	case store.Diverged && len(store.Former) > 0:
		newest := slices.MaxFunc(store.Former, func(x, y keeperapi.Replica) int { return cmp.Compare(x.Generation, y.Generation) })
		add(pushdapi.ProblemStoreReplaced, "%s started with a copy of the store from before its growth, which may have confirmed messages on its own, so clients get a gap: "+
			"to keep such messages, export the newest STATE/aside/alone.N there with pushctl store backup FILE --from DIR, and run pushctl store restore FILE; then end this problem with pushctl store use %s",
			newest.Node, r.c.Node.Name)
	case store.Emptied && !wasRestored(b):
		add(pushdapi.ProblemStoreReplaced, "the store has begun empty, so its messages, follows and jobs are missing, and clients get a gap: load a file from pushctl backup with pushctl restore, or a file from pushctl store backup or an interrupted pushctl store use --from with pushctl store restore; or let your back end set the follows again, and accept the loss with pushctl store use %s", r.c.Node.Name)
	}
	switch err := r.storeFault(); {
	case err == nil && r.recovery() != "":
		add("store_degraded", "%s; the other two replicas serve meanwhile", r.recovery())
	case err == nil && e != nil && e.Replica != nil && e.Replica.StuckInReplacement():
		add(pushdapi.ProblemStoreUnavailable, "followers may wait for stored group messages, because a store node has failed while a replica was moving: start that node, or replace it with pushctl nodes remove and a spare")
	case err == nil || r.openingStore():
	case errors.Is(err, errGrowing) && r.closedFor() < growthMax:
		add(pushdapi.ProblemStoreNotGrown, "stored messages wait or are refused: %s", err)
	default:
		add(pushdapi.ProblemStoreUnavailable, "stored messages are refused: %s", err)
	}
	if text := r.damage(e); text != "" {
		add(pushdapi.ProblemStoreDamaged, "%s", text)
	}
	if need := r.c.MessageBytes.Get() + payloadOverhead; maxPayload > 0 && maxPayload < need {
		add(pushdapi.ProblemNATSPayload, "large stored messages are refused: raise max_payload of the NATS server from %d to %d, or lower message.bytes_max", maxPayload, need)
	}
	if f := r.c.Node; f.Inbox > 1 && !f.External && f.Shard == r.c.Shard && f.Sync > 0 {
		add(pushdapi.ProblemSyncUnsafe, "with --inbox-sync %s, a power failure of one host can lose confirmed messages and leave its replica inconsistent: remove that setting, and restart the node", f.Sync)
	}
	if b != nil && b.Ready() && r.hasReplica() && !r.c.Node.External {
		if text := memoryShortage(b.Sizes(), r.c.Node.MemoryLimit); text != "" {
			add(pushdapi.ProblemStoreMemoryLow, "%s", text)
		}
	}
	if b != nil {
		if text := cmp.Or(b.Cleaner.Problem(), b.Copy.Problem()); text != "" {
			add("store_slow", "%s", text)
		}
	}
	if b != nil && b.Provisioner.PendingRetention() != nil {
		add(pushdapi.ProblemRetention, "the store keeps its previous limits: %v", b.Provisioner.PendingRetention())
	}
	return all
}

// recovery returns the progress of this node's large store if that belongs to the shard, and otherwise "".
func (r *Manager) recovery() string {
	if r.c.Node.Shard != r.c.Shard {
		return ""
	}
	return r.c.Directory.Recovery()
}

func wasRestored(b *inbox.Inbox) bool { return streams.RestoredOf(b.Log.Info()).Upto > 0 }

// damage describes the damage to this node's replica, or returns "". e may be nil.
func (r *Manager) damage(e *engine.Engine) string {
	const lost = "check the disk. Without an intact replica the data is lost, and clients that may have missed a message get a gap"
	if e == nil {
		return ""
	}
	switch b, err := r.now.Load(), e.Integrity.Damage(); {
	case err != nil && r.c.Directory.Replicas() > 1:
		return fmt.Sprintf("%v; check the disk. A replica is rebuilt once the keepers and the other two are running, unless all three are damaged", err)
	case err != nil:
		return fmt.Sprintf("%v; %s", err, lost)
	case b != nil && r.hasReplica() && engine.Losses(b.Log.Info()).IsDamaged():
		return "the store has discarded damaged messages; " + lost
	}
	return ""
}

var errGrowing = errors.New("the store is copying its messages to three replicas; keep their nodes running until it has finished")

// growthMax is how long the planned pause of a growing store is only a warning.
const growthMax = 30 * time.Second

// closedFor returns the time since the store was last closed, or since the process started.
func (r *Manager) closedFor() time.Duration { return r.c.Uptime() - time.Duration(r.closedAt.Load()) }

// addedMax is how long a shard that was just added may take to create its streams.
const addedMax = 10 * time.Second

// openingStore reports whether the node was started or upgraded, or began to reopen the store, so recently
// that writes still wait for the store instead of failing.
func (r *Manager) openingStore() bool {
	return r.refusal.Load() == nil && (r.closedFor() < r.Patience() || r.c.Number > 0 && time.Since(r.since) < addedMax)
}

// storeFault returns why the node cannot use the store, or nil.
func (r *Manager) storeFault() error {
	if b := r.now.Load(); b != nil {
		if err := b.Fault(); err != nil {
			const advice = "a start or an election takes some seconds; if this lasts, check the nodes with --inbox, or the NATS servers, and their disks"
			return fmt.Errorf("%w; %s", err, cmp.Or(r.missingStore(), r.missingReplicas(), advice))
		}
		return nil
	}
	if f := r.figures(); f != nil && slices.ContainsFunc(f.Stores, func(s pushdapi.Store) bool { return s.Brings }) {
		if len(f.Stores) < 3 {
			return fmt.Errorf("%w; it still waits for nodes with --inbox 3, see pushctl inbox migrate", errGrowing)
		}
		return errGrowing
	}
	if source := r.c.Record.Store(r.c.Shard).Source; source != "" {
		return fmt.Errorf("%w; it needs %s", errGrowing, source)
	}
	return *cmp.Or(r.refusal.Load(), new(errors.New("the store is not open; "+cmp.Or(r.missingStore(), r.missingReplicas(), "check that the nodes with --inbox are running"))))
}

// missingStore returns advice if the recorded store is not served, or only by one of its replicas, and otherwise "".
func (r *Manager) missingStore() string {
	names, running := r.c.Record.AbsentStores(r.c.Shard)
	absent := strings.Join(names, ", ")
	last, dir := r.c.Record.LastReplica(r.c.Shard)
	switch {
	case r.recovery() != "":
		return r.recovery()
	case last != "":
		return fmt.Sprintf("only %s still has its replica, which may lack the last messages: put the current directories of the other store nodes back; "+
			"if they are lost, keep the messages of %[1]s by running pushctl store use %[1]s --force --from %s as root on that host", last, dir)
	case r.c.Record.Store(r.c.Shard).Conflict:
		return "the fleet has more than one store: choose one with pushctl store use NODE"
	case absent == "":
		return ""
	case running:
		return "the store is recorded on " + absent + ", but is not served there: see the other problems of that node"
	}
	return fmt.Sprintf("no node runs with the recorded store: start %s with --inbox and its directory; if the store is permanently lost, start a node with --inbox, and run pushctl store use for that node", absent)
}

// missingReplicas returns advice if the fleet lists fewer nodes than its embedded store has replicas, and otherwise "".
func (r *Manager) missingReplicas() string {
	f := r.figures()
	if f == nil || r.c.Node.External || len(f.Stores) == 0 || slices.ContainsFunc(f.Stores, func(s pushdapi.Store) bool { return s.Copies <= len(f.Stores) }) {
		return ""
	}
	advice := fmt.Sprintf("the fleet has only %d of its 3 store nodes, and the store needs either all three or two with working replicas: "+
		"start pushd on the missing hosts, or see their other problems if they run", len(f.Stores))
	if len(f.Stores) == 1 { // two nodes may only be electing a leader
		advice += "; if two replicas are permanently lost, see pushctl recover --help"
	}
	return advice
}
