package membership

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/durable"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/storeplan"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/engine"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// recentFor is how long a node counts as just started; see keeperapi.StoreOffer.Recent.
const recentFor = time.Minute

// directory is the node's store directory, as the keepers' record sees it. Its methods may be called from any goroutine.
type directory struct {
	node    *config.Config
	store   engine.Store // without an address for a replica
	log     *slog.Logger
	started time.Time // zero after a live upgrade

	writing    sync.Mutex // orders the changes of label, and is held while the disk is written
	mu         sync.Mutex
	label      engine.Label
	had        engine.Label // as in witnessFile
	complete   uint64
	unchecked  bool
	rebuild    bool     // see keeperapi.StoreOffer
	damaged    string   // the Label.Dir for which rebuild was last set
	superseded []string // the files of a damaged replica, until its new copy is complete
}

// witnessFile has a copy of the label outside the directory. It shows a rollback even while the keepers are down.
const witnessFile = "inbox-label.v1.json"

func (d *directory) witnessPath() string { return filepath.Join(d.node.StateDir, witnessFile) }

func newDirID() string { return rand.Text()[:16] }

// load reads the label. Data from an earlier release gets one, and an empty directory a temporary identity.
func (d *directory) load() error {
	label, err := d.store.Label()
	if err != nil && d.inUse() {
		return err
	}
	if label.Dir == "" {
		label = engine.Label{Dir: newDirID()}
	}
	if d.inUse() {
		err = d.store.SetLabel(label)
	}
	if err != nil {
		d.log.Warn("cannot label the store's directory, so the keepers know it only by the node's name: check the disk", "err", err)
		label = engine.Label{}
	}
	var had engine.Label
	text, _ := os.ReadFile(d.witnessPath())
	_ = json.Unmarshal(text, &had) // without it, only the keepers notice a rollback
	d.mu.Lock()
	defer d.mu.Unlock()
	d.label, d.had = label, had
	return nil
}

func (d *directory) inUse() bool { return d.node.Fleet.Inbox > 0 && d.node.Fleet.NATS == "" }

func (d *directory) currentLabel() engine.Label {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.label
}

func (d *directory) setLabel(l engine.Label) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.label = l
}

// offer describes the directory as it is now.
func (d *directory) offer() keeperapi.StoreOffer {
	f := &d.node.Fleet
	d.mu.Lock()
	o := keeperapi.StoreOffer{Dir: d.label.Dir, Writes: d.label.Writes, Complete: d.complete, Inbox: f.Inbox, External: f.NATS != "", Unchecked: d.unchecked, Rebuild: d.rebuild}
	if d.had.Dir == o.Dir {
		o.Had = d.had.Writes
	}
	d.mu.Unlock()
	if o.External {
		return o
	}
	o.Joined = d.node.Keeper.IdentityDir != ""
	if f.Inbox > 0 {
		_, err := os.Stat(filepath.Join(d.node.StateDir, pushdapi.RestoringFile))
		o.Restoring, o.Recent = err == nil, time.Since(d.started) < recentFor
	}
	c := d.store.Contents()
	o.Sole = c.Sole
	switch {
	case c.Growing || c.Single && f.Inbox > 1 && !o.Joined:
		o.Data = keeperapi.DataGrowing
	case c.Single || c.Sole && f.Inbox == 1:
		o.Data = keeperapi.DataSingle
	case c.Replica:
		o.Data = keeperapi.DataReplica
	}
	return o
}

// prepare makes the closed directory fit for a role. refill says that other replicas have the store's messages.
func (d *directory) prepare(ctx context.Context, role storeplan.Role, refill bool) error {
	d.writing.Lock()
	defer d.writing.Unlock()
	if role.Shrink {
		d.log.Info("the other replicas were removed, so the store continues on this node alone")
		return d.store.ContinueAlone(ctx)
	}
	label := engine.Label{Dir: role.Start}
	d.mu.Lock()
	rebuilding := refill && d.damaged != "" && d.damaged == d.label.Dir
	d.mu.Unlock()
	kept, err := d.store.StartEmpty(label, role.Copies > 1 || role.Spare)
	var superseded []string
	for _, dir := range kept {
		switch {
		case !rebuilding:
			d.log.Warn("the store starts empty on this node, and its former files were moved aside: delete them, or export them with pushctl store backup FILE --from DIR", "dir", dir)
		case engine.CanCopy(dir):
			d.log.Warn("moved the damaged replica aside, and fetching a new copy from the other two", "dir", dir)
			superseded = append(superseded, dir)
		default:
			d.deleteDamaged(dir)
		}
	}
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.label, d.unchecked, d.superseded = label, false, superseded
	return nil
}

func (d *directory) deleteDamaged(dir string) {
	if err := os.RemoveAll(dir); err != nil {
		d.log.Warn("cannot delete the damaged replica: check the disk, and delete the directory", "dir", dir, "err", err)
		return
	}
	d.log.Info("deleted the damaged replica", "dir", dir)
}

// setRebuild sets keeperapi.StoreOffer.Rebuild.
func (d *directory) setRebuild(wanted bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rebuild = wanted
	if wanted {
		d.damaged = d.label.Dir
	}
}

// beginGrowth is engine.Store.BeginGrowth.
func (d *directory) beginGrowth() error {
	d.writing.Lock()
	defer d.writing.Unlock()
	return d.store.BeginGrowth(d.currentLabel())
}

// countWrites makes all earlier copies of the directory outdated. The disk has the new count before anyone else.
func (d *directory) countWrites() error {
	d.writing.Lock()
	defer d.writing.Unlock()
	label := d.currentLabel()
	if label.Dir == "" {
		return nil
	}
	label.Writes++
	label.Unchecked = 0
	if err := d.store.SetLabel(label); err != nil {
		return err
	}
	d.setLabel(label)
	text, _ := json.Marshal(label) // only numbers and strings
	return durable.WriteFile(d.witnessPath(), text, 0o600)
}

// noteUnchecked sets engine.Label.Unchecked, unless it has an earlier time. countWrites clears it.
func (d *directory) noteUnchecked(opened time.Time) {
	d.writing.Lock()
	defer d.writing.Unlock()
	label := d.currentLabel()
	if label.Dir == "" || label.Unchecked != 0 {
		return
	}
	label.Unchecked = opened.UnixNano()
	_ = d.store.SetLabel(label) // the engine reports a failing disk
	d.setLabel(label)
}

// inspect finds out whether the closed store has stored anything since engine.Label.Unchecked; see
// keeperapi.StoreOffer.Unchecked. An acknowledgement does not count, because its loss only repeats messages.
func (d *directory) inspect() {
	d.writing.Lock()
	defer d.writing.Unlock()
	label := d.currentLabel()
	written, err := d.store.WrittenSince(time.Unix(0, label.Unchecked), d.log)
	label.Unchecked = 0 // only in memory, so that it looks once at each start
	d.mu.Lock()
	defer d.mu.Unlock()
	d.label = label
	d.unchecked = err != nil || slices.ContainsFunc(written, func(stream string) bool { return stream != streams.Acks })
}

// setComplete sets keeperapi.StoreOffer.Complete, and deletes the damaged replica that this one has replaced.
func (d *directory) setComplete(revision uint64) {
	d.mu.Lock()
	d.complete = revision
	superseded := d.superseded
	d.superseded = nil
	d.mu.Unlock()
	for _, dir := range superseded {
		d.deleteDamaged(dir)
	}
}
