package engine

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/system/durable"
)

// A running store is verified first after scrubFirst and then every scrubEvery, with a pause
// before each block of up to 8 MiB.
const (
	scrubFirst = time.Minute
	scrubEvery = 10 * time.Minute
	scrubPause = 50 * time.Millisecond
)

// consultMax limits the wait for the other replicas before a rebuild.
const consultMax = 3 * time.Second

// markerPrefix, followed by a stream's name, is a file in Store.Dir that keeps the finding until the
// replica is rebuilt or the loss is recorded: the server may remove the evidence together with the messages after it.
const markerPrefix = "damaged."

// Integrity finds damage in the store's files, salvages the intact records and records the loss.
type Integrity struct {
	files
	damage      damage
	checkpoints checkpoints
	reads       reads
	verifying   sync.Mutex

	// Only the checks of an open store use these fields.
	server    *natsServer
	transport *Transport
	reopen    func(whileClosed func()) error // Replica.reopen
	ended     lifetime
}

// start begins to check the open streams in dir. existing has a replica's streams from before the server's start.
func (in *Integrity) start(tasks *sync.WaitGroup, dir string, existing []string) {
	in.reads.failed, in.reads.unrecorded = map[string]failedBlock{}, map[string]bool{}
	tasks.Go(func() { in.scrub(dir) })
	tasks.Go(func() { in.watchReads(dir) })
	if err := in.answerDamage(); err != nil {
		in.log.Warn("cannot respond when other nodes ask whether this copy of the store is damaged", "err", err)
	}
	if in.replicated() {
		tasks.Go(func() { in.watchOpening(dir, existing) })
		if err := in.answerAbsent(); err != nil {
			in.log.Warn("cannot respond when other replicas ask whether this replica is complete", "err", err)
		}
		return
	}
	tasks.Go(in.keepCheckpoints)
	if err := in.watchPurges(); err != nil {
		in.log.Warn("cannot watch for purges; a crash during an erasure or restore may be reported as damage", "err", err)
	}
}

// damage is what is wrong with this node's copies of the streams.
type damage struct {
	mu      sync.Mutex
	streams map[string]error
	found   atomic.Uint64 // since the start

	salvaged map[string]bool // the streams whose damaged records were removed
	recorded map[string]bool // the streams of a replica whose loss was recorded; see spread.go
}

func (d *damage) list() map[string]error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.streams)
}

func (d *damage) noteSalvaged(streams map[string]error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.salvaged, d.recorded = map[string]bool{}, map[string]bool{}
	for stream := range streams {
		d.salvaged[stream] = true
	}
}

// Damage returns why the node's copy of the store lacks messages, or nil. in may be nil.
func (in *Integrity) Damage() error {
	if in == nil {
		return nil
	}
	streams := in.damage.list()
	if len(streams) == 0 {
		return nil
	}
	return streams[slices.Min(slices.Collect(maps.Keys(streams)))]
}

// DamageCount returns the number of damaged streams that were found, including Config.DamageCount.
func (e *Engine) DamageCount() uint64 {
	if e.Integrity == nil {
		return e.earlierDamage
	}
	return e.earlierDamage + e.Integrity.damage.found.Load()
}

// noteDamage records the result of a verification. A replica stays damaged until it is rebuilt; a
// single copy counts as intact again once the damaged block is gone.
func (in *Integrity) noteDamage(found map[string]error) {
	d, replicated := &in.damage, in.replicated()
	d.mu.Lock()
	defer d.mu.Unlock()
	for stream, err := range found {
		if d.streams[stream] != nil {
			continue
		}
		d.found.Add(1)
		if !replicated {
			in.log.Error("stored data was lost, because the store is damaged and has no other replica: check the disk", "stream", stream, "err", err)
		} else {
			in.log.Error("this node's replica of the store is damaged and will be rebuilt from the other two: check the disk", "stream", stream, "err", err)
		}
		if err := durable.WriteFile(in.marker(stream), []byte(err.Error()), 0o600); err != nil {
			in.log.Warn("cannot record that the replica is damaged; if the node restarts before the repair, the damage may go unnoticed", "err", err)
		}
	}
	if replicated {
		maps.Copy(found, d.streams)
	}
	d.streams = found
}

func (in *Integrity) marker(stream string) string {
	return filepath.Join(in.store.Dir, markerPrefix+stream)
}

// verifyClosed finds damage before the server can serve or truncate it, and makes the streams safe to open. Without
// readBlocks, it acts only on earlier findings. It fails only if ctx is done before it has changed anything.
func (in *Integrity) verifyClosed(ctx context.Context, dir string, readBlocks bool) error {
	s := in.store
	replica := s.Copies != ""
	found := map[string]error{}
	var saved map[string]checkpoint
	if readBlocks {
		found = s.Format.FindDamage(dir, replica, func() bool { return ctx.Err() == nil })
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if replica {
			maps.Copy(found, s.Format.FindMissing(dir))
		} else {
			saved = in.checkMetadata(dir, found)
		}
	}
	in.addMarked(found)
	in.noteDamage(maps.Clone(found)) // before the evidence is removed
	in.damage.noteSalvaged(found)
	if err := errors.Join(s.Format.ForgetStop(dir), in.salvage(dir, saved, found), s.Format.SalvageLogs(dir)); err != nil {
		in.log.Error("cannot save the intact data of the damaged store: check the disk", "err", err)
	}
	if replica {
		return nil
	}
	if err := in.addMissingBeforeStart(dir, saved, found); err != nil {
		in.log.Warn("cannot check the store for truncated or deleted files: check the disk", "err", err)
	}
	in.noteDamage(found)
	in.logUnrecorded(in.recordLossBeforeStart(dir))
	return nil
}

// addMarked adds the findings that are still in marker files. They take precedence, because they may have left no other trace.
func (in *Integrity) addMarked(found map[string]error) {
	files, _ := os.ReadDir(in.store.Dir) // it was created at the start
	for _, f := range files {
		if stream, ok := strings.CutPrefix(f.Name(), markerPrefix); ok && !strings.Contains(stream, ".") { // not a temporary file
			text, _ := os.ReadFile(in.marker(stream))
			found[stream] = errors.New(string(text))
		}
	}
}

// verify checks the running store. proceed is called before each block.
func (in *Integrity) verify(dir string, proceed func() bool) {
	in.verifying.Lock()
	defer in.verifying.Unlock()
	complete := true
	found := in.store.Format.FindDamage(dir, in.replicated(), func() bool {
		complete = proceed()
		return complete
	})
	if complete && slices.ContainsFunc(slices.Collect(maps.Values(found)), in.store.Format.NeedsSalvage) && in.server.writes() {
		in.reopenToSalvage(dir)
		return
	}
	in.addMarked(found)
	if in.replicated() || !complete {
		in.noteDamage(found)
		return
	}
	in.addMissingWhileRunning(dir, found)
	in.noteDamage(found)
	in.logUnrecorded(in.recordLossWhileRunning())
}

// reopenToSalvage removes damage that the next read of its block would turn into an endless allocation.
func (in *Integrity) reopenToSalvage(dir string) {
	in.saveCheckpoint()
	in.checkpoints.mu.Lock()
	defer in.checkpoints.mu.Unlock()
	if err := in.reopen(func() { _ = in.verifyClosed(context.Background(), dir, true) }); err != nil {
		in.log.Error("cannot reopen the damaged store: check the disk, and restart the node", "err", err)
	}
}

func (in *Integrity) logUnrecorded(err error) {
	if err != nil {
		in.log.Error("cannot record the loss of stored data, so clients get no gap yet; retrying at the next verification", "err", err)
	}
}

// scrub verifies the store from time to time, until the engine ends.
func (in *Integrity) scrub(dir string) {
	wait := func(d time.Duration) bool { return in.ended.wait(time.After(d)) }
	for pause := scrubFirst; wait(pause); pause = scrubEvery {
		in.verify(dir, func() bool { return in.reads.waiting.Load() || wait(scrubPause) })
	}
}

// canBeRebuilt is Engine.CanBeRebuilt for an open replica. It first passes on the leadership of the streams.
func (in *Integrity) canBeRebuilt(ctx context.Context) bool {
	streams := slices.Collect(maps.Keys(in.damage.list()))
	if len(streams) == 0 || !in.replicated() {
		return false
	}
	for _, config := range in.store.Format.StreamConfigs(in.streamsRoot()) {
		if !slices.Contains(streams, config.Name) { // after the damaged ones, so that a replica that must wait keeps leading
			streams = append(streams, config.Name)
		}
	}
	c, err := in.transport.Local()
	if err != nil {
		return false
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, consultMax)
	defer cancel()
	return !slices.ContainsFunc(streams, func(stream string) bool { return !in.othersHave(ctx, c, stream) })
}

// othersHave reports whether an undamaged node leads the stream and the third replica is current.
// If that replica is damaged as well, the node with the smaller name is rebuilt first, or the one that cannot run.
func (in *Integrity) othersHave(ctx context.Context, c *nats.Conn, stream string) bool {
	var info server.JSApiStreamInfoResponse
	if err := ask(ctx, c, fmt.Sprintf(server.JSApiStreamInfoT, stream), struct{}{}, &info); err != nil || info.StreamInfo == nil || info.Cluster == nil {
		return false
	}
	me, leader := in.node, info.Cluster.Leader
	if leader == me && !in.recordSpreadDamage(ctx, c, stream, info.Cluster.Replicas) {
		return false
	}
	current := slices.DeleteFunc(info.Cluster.Replicas, func(p *server.PeerInfo) bool { return p.Name == me || !p.Current || p.Offline })
	if leader == me && len(current) == copies-1 {
		_, _ = c.RequestWithContext(ctx, fmt.Sprintf(server.JSApiStreamLeaderStepDownT, stream), nil) // or at the next attempt
	}
	if leader == "" || leader == me || len(current) == 0 {
		return false
	}
	intact := func(node string) bool {
		m, err := c.RequestWithContext(ctx, damageSubject(node), []byte(stream))
		return err == nil && len(m.Data) == 0
	}
	runs := in.replicated() && !errors.Is(in.damage.list()[stream], ErrUnreadable)
	return intact(leader) && (!runs || me < current[0].Name || intact(current[0].Name))
}

func damageSubject(node string) string { return "push.damage." + hex.EncodeToString([]byte(node)) }

// answerDamage tells other nodes whether a read of a stream can skip a record here: an empty reply means no. A single
// store has recorded the loss of the records that it has removed, and nothing can bring them back.
func (in *Integrity) answerDamage() error {
	return in.transport.subscribe(damageSubject(in.node), func(m *nats.Msg) {
		var reply []byte
		stream := string(m.Data)
		failed, _ := in.checkReads() // watchReads reports the error
		if slices.Contains(failed, stream) || in.replicated() && in.damage.list()[stream] != nil {
			reply = []byte("damaged")
		}
		_ = m.Respond(reply) // the other node asks again
	})
}
