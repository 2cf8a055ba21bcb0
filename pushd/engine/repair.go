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
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/durable"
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

// damage is what is wrong with this node's copies of the streams.
type damage struct {
	mu      sync.Mutex
	streams map[string]error
	found   uint64 // since the start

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

// Damage returns why the node's copy of the store lacks messages, or nil.
func (e *Engine) Damage() error {
	streams := e.damage.list()
	if len(streams) == 0 {
		return nil
	}
	return streams[slices.Min(slices.Collect(maps.Keys(streams)))]
}

// DamageCount returns the number of damaged streams that were found, including Config.DamageCount.
func (e *Engine) DamageCount() uint64 {
	e.damage.mu.Lock()
	defer e.damage.mu.Unlock()
	return e.cfg.DamageCount + e.damage.found
}

// noteDamage records the result of a verification. A replica stays damaged until it is rebuilt; a
// single copy counts as intact again once the damaged block is gone.
func (e *Engine) noteDamage(found map[string]error) {
	d, replicated := &e.damage, e.cfg.Store.Copies != ""
	d.mu.Lock()
	defer d.mu.Unlock()
	for stream, err := range found {
		if d.streams[stream] != nil {
			continue
		}
		d.found++
		if !replicated {
			e.cfg.Log.Error("stored data was lost, because the store is damaged and has no other replica: check the disk", "stream", stream, "err", err)
		} else {
			e.cfg.Log.Error("this node's replica of the store is damaged and will be rebuilt from the other two: check the disk", "stream", stream, "err", err)
		}
		if err := durable.WriteFile(e.marker(stream), []byte(err.Error()), 0o600); err != nil {
			e.cfg.Log.Warn("cannot record that the replica is damaged; if the node restarts before the repair, the damage may go unnoticed", "err", err)
		}
	}
	if replicated {
		maps.Copy(found, d.streams)
	}
	d.streams = found
}

func (e *Engine) marker(stream string) string {
	return filepath.Join(e.cfg.Store.Dir, markerPrefix+stream)
}

// verifyClosed finds damage before the server can serve or truncate it, and makes the streams safe to open. Without
// readBlocks, it acts only on earlier findings. It fails only if ctx is done before it has changed anything.
func (e *Engine) verifyClosed(ctx context.Context, dir string, readBlocks bool) error {
	s := e.cfg.Store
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
			saved = e.checkMetadata(dir, found)
		}
	}
	e.addMarked(found)
	e.noteDamage(maps.Clone(found)) // before the evidence is removed
	e.damage.noteSalvaged(found)
	if err := errors.Join(s.Format.ForgetStop(dir), e.salvage(dir, saved, found), s.Format.SalvageLogs(dir)); err != nil {
		e.cfg.Log.Error("cannot save the intact data of the damaged store: check the disk", "err", err)
	}
	if replica {
		return nil
	}
	if err := e.addMissingBeforeStart(dir, saved, found); err != nil {
		e.cfg.Log.Warn("cannot check the store for truncated or deleted files: check the disk", "err", err)
	}
	e.noteDamage(found)
	e.logUnrecorded(e.recordLossBeforeStart(dir))
	return nil
}

// addMarked adds the findings that are still in marker files. They take precedence, because they may have left no other trace.
func (e *Engine) addMarked(found map[string]error) {
	files, _ := os.ReadDir(e.cfg.Store.Dir) // it was created at the start
	for _, f := range files {
		if stream, ok := strings.CutPrefix(f.Name(), markerPrefix); ok && !strings.Contains(stream, ".") { // not a temporary file
			text, _ := os.ReadFile(e.marker(stream))
			found[stream] = errors.New(string(text))
		}
	}
}

// verify checks the running store. proceed is called before each block.
func (e *Engine) verify(dir string, proceed func() bool) {
	complete := true
	found := e.cfg.Store.Format.FindDamage(dir, e.cfg.Store.Copies != "", func() bool {
		complete = proceed()
		return complete
	})
	if complete && slices.ContainsFunc(slices.Collect(maps.Values(found)), e.cfg.Store.Format.NeedsSalvage) && e.writes() {
		e.reopenToSalvage(dir)
		return
	}
	e.addMarked(found)
	if e.cfg.Store.Copies != "" || !complete {
		e.noteDamage(found)
		return
	}
	e.addMissingWhileRunning(dir, found)
	e.noteDamage(found)
	e.logUnrecorded(e.recordLossWhileRunning())
}

// reopenToSalvage removes damage that the next read of its block would turn into an endless allocation.
func (e *Engine) reopenToSalvage(dir string) {
	e.saveCheckpoint()
	e.checkpoints.mu.Lock()
	defer e.checkpoints.mu.Unlock()
	if err := e.reopen(func() { _ = e.verifyClosed(context.Background(), dir, true) }); err != nil {
		e.cfg.Log.Error("cannot reopen the damaged store: check the disk, and restart the node", "err", err)
	}
}

func (e *Engine) logUnrecorded(err error) {
	if err != nil {
		e.cfg.Log.Error("cannot record the loss of stored data, so clients get no gap yet; retrying at the next verification", "err", err)
	}
}

// scrub verifies the store from time to time, until the engine ends.
func (e *Engine) scrub(dir string) {
	wait := func(d time.Duration) bool {
		select {
		case <-e.ended:
			return false
		case <-time.After(d):
			return true
		}
	}
	for pause := scrubFirst; wait(pause); pause = scrubEvery {
		e.verify(dir, func() bool { return wait(scrubPause) })
	}
}

// CanBeRebuilt reports whether this replica is damaged, and the other two can supply all its streams. It passes on the
// leadership of the streams for that, so it may have to be called several times.
func (e *Engine) CanBeRebuilt(ctx context.Context) bool {
	streams := slices.Collect(maps.Keys(e.damage.list()))
	if len(streams) == 0 || !e.HasReplica() {
		return false
	}
	for _, config := range e.cfg.Store.Format.StreamConfigs(e.streamsRoot()) {
		if !slices.Contains(streams, config.Name) { // after the damaged ones, so that a replica that must wait keeps leading
			streams = append(streams, config.Name)
		}
	}
	c, err := e.Local()
	if err != nil {
		return false
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, consultMax)
	defer cancel()
	return !slices.ContainsFunc(streams, func(stream string) bool { return !e.othersHave(ctx, c, stream) })
}

// othersHave reports whether an undamaged node leads the stream and the third replica is current.
// If that replica is damaged as well, the node with the smaller name is rebuilt first, or the one that cannot run.
func (e *Engine) othersHave(ctx context.Context, c *nats.Conn, stream string) bool {
	var info server.JSApiStreamInfoResponse
	if err := ask(ctx, c, fmt.Sprintf(server.JSApiStreamInfoT, stream), struct{}{}, &info); err != nil || info.StreamInfo == nil || info.Cluster == nil {
		return false
	}
	me, leader := e.cfg.Node, info.Cluster.Leader
	if leader == me && !e.recordSpreadDamage(ctx, c, stream, info.Cluster.Replicas) {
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
	runs := e.HasReplica() && !errors.Is(e.damage.list()[stream], ErrUnreadable)
	return intact(leader) && (!runs || me < current[0].Name || intact(current[0].Name))
}

func damageSubject(node string) string { return "push.damage." + hex.EncodeToString([]byte(node)) }

// answerDamage tells the other replicas whether a stream is damaged here: an empty reply means no.
func (e *Engine) answerDamage() error {
	c, err := e.Local()
	if err != nil {
		return err
	}
	_, err = c.Subscribe(damageSubject(e.cfg.Node), func(m *nats.Msg) {
		var reply []byte
		if e.damage.list()[string(m.Data)] != nil {
			reply = []byte("damaged")
		}
		_ = m.Respond(reply) // the other node asks again
	})
	return err
}
