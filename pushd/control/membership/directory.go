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

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/storeplan"
	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/storelife"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// recentFor is how long a node counts as just started; see keeperapi.StoreOffer.Recent.
const recentFor = time.Minute

// directory is the node's store directory, as the keepers' record sees it. Its methods may be called from any goroutine,
// but only one action of the life cycle runs at a time.
type directory struct {
	node    *config.Config
	store   engine.Store // without an address for a replica
	log     *slog.Logger
	started time.Time // zero after a live upgrade

	files     storeFiles                           // of store
	readFile  func(path string) ([]byte, error)    // for witnessFile and lossFile
	writeFile func(path string, text []byte) error // see writeOrRemove
	canCopy   func(dir string) bool                // engine.CanCopy
	removeAll func(dir string) error               // for a damaged replica

	mu         sync.Mutex
	label      storelife.Label
	had        storelife.Label // as in witnessFile
	complete   uint64
	loss       string // as in lossFile
	crashed    bool   // see storelife.Facts
	inspection storelife.Inspection
	rebuild    bool     // see keeperapi.StoreOffer
	damaged    string   // the Label.Dir for which rebuild was last set
	superseded []string // the files of a damaged replica, until its new copy is complete
}

// witnessFile has a copy of the label outside the directory. It shows a rollback even while the keepers are down.
const witnessFile = "inbox-label.v1.json"

func (d *directory) witnessPath() string { return filepath.Join(d.node.StateDir, witnessFile) }

// lossFile has keeperapi.StoreOffer.Loss, which must outlast the directory.
const lossFile = "inbox-loss.v1"

func (d *directory) lossPath() string { return filepath.Join(d.node.StateDir, lossFile) }

func newDirID() string { return rand.Text()[:16] }

// load reads the label. Data from an earlier release gets one, and an empty directory a temporary identity.
func (d *directory) load() error {
	label, err := d.files.Label()
	if err != nil && d.inUse() {
		return err
	}
	if label.Dir == "" {
		label = storelife.Label{Dir: newDirID()}
	}
	if d.inUse() {
		err = d.files.SetLabel(label)
	}
	if err != nil {
		d.log.Warn("cannot label the store's directory, so the keepers know it only by the node's name: check the disk", "err", err)
		label = storelife.Label{}
	}
	var had storelife.Label
	text, _ := d.readFile(d.witnessPath())
	_ = json.Unmarshal(text, &had)      // without it, only the keepers notice a rollback
	loss, _ := d.readFile(d.lossPath()) // there is none as a rule
	d.mu.Lock()
	defer d.mu.Unlock()
	d.label, d.had = label, had
	d.loss = string(loss)
	d.crashed = label.Uncounted != 0
	return nil
}

func (d *directory) inUse() bool { return d.node.Fleet.Inbox > 0 && d.node.Fleet.NATS == "" }

func (d *directory) isLarge() bool {
	s := d.store
	if !d.files.Contents().Single {
		s.Copies = someAddress
	}
	return d.inUse() && s.Size() >= engine.LargeStore
}

func (d *directory) currentLabel() storelife.Label {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.label
}

// offer describes the directory as it is now.
func (d *directory) offer() keeperapi.StoreOffer {
	f := &d.node.Fleet
	d.mu.Lock()
	o := keeperapi.StoreOffer{Dir: d.label.Dir, Writes: d.label.Writes, Complete: d.complete, Inbox: f.Inbox, External: f.NATS != "",
		Unchecked: d.inspection == storelife.Written, Rebuild: d.rebuild && d.damaged == d.label.Dir, Loss: d.loss}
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
	c := d.files.Contents()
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

// addFacts fills in what the node knows about the directory.
func (d *directory) addFacts(f *storelife.Facts) {
	f.Offer = d.offer()
	d.mu.Lock()
	defer d.mu.Unlock()
	f.Label = d.label
	f.Crashed = d.crashed
	f.Inspection = d.inspection
	f.Damaged = d.damaged != "" && d.damaged == d.label.Dir
	f.Superseded = len(d.superseded) > 0
}

// shrink executes storelife.Shrink.
func (d *directory) shrink(ctx context.Context) error {
	d.log.Info("the other replicas were removed, so the store continues on this node alone")
	return d.files.ContinueAlone(ctx)
}

// startEmpty executes storelife.StartEmpty.
func (d *directory) startEmpty(ctx context.Context, role storeplan.Role, rebuilding bool) error {
	if err := d.store.AwaitIdle(ctx); err != nil {
		return err
	}
	if loss := d.offer().Loss; loss != "" { // the label is its only other evidence
		if err := d.report(loss); err != nil {
			return err
		}
	}
	label := storelife.Label{Dir: role.Start}
	kept, err := d.files.StartEmpty(label, role.Copies > 1 || role.Spare)
	var superseded []string
	for _, dir := range kept {
		switch {
		case !rebuilding:
			d.log.Warn("the store starts empty on this node, and its former files were moved aside: delete them, or export them with pushctl store backup FILE --from DIR", "dir", dir)
		case d.canCopy(dir):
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
	d.label = label
	d.crashed = false
	d.complete = 0
	d.inspection = storelife.NotInspected
	d.superseded = superseded
	return nil
}

func (d *directory) deleteDamaged(dir string) {
	if err := d.removeAll(dir); err != nil {
		d.log.Warn("cannot delete the damaged replica: check the disk, and delete the directory", "dir", dir, "err", err)
		return
	}
	d.log.Info("deleted the damaged replica", "dir", dir)
}

// setRebuild sets keeperapi.StoreOffer.Rebuild for the directory with an identity. It does not apply to a later one.
func (d *directory) setRebuild(dir string, wanted bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rebuild = wanted
	if wanted {
		d.damaged = dir
	}
}

// beginGrowth is engine.Store.BeginGrowth.
func (d *directory) beginGrowth() error { return d.files.BeginGrowth(d.currentLabel()) }

// count executes storelife.Count. The disk has the new count before anyone else.
func (d *directory) count() error {
	label := d.currentLabel().Counted(time.Now().UnixNano())
	if err := d.files.SetLabel(label); err != nil {
		return err
	}
	d.mu.Lock()
	d.label = label
	d.crashed = false
	d.mu.Unlock()
	text, _ := json.Marshal(label) // only numbers and strings
	return d.writeFile(d.witnessPath(), text)
}

// relabel executes storelife.Relabel. If the disk fails, which the engine reports, the label lasts until the process ends.
func (d *directory) relabel(label storelife.Label) {
	if label.Dir == "" || label == d.currentLabel() {
		return
	}
	_ = d.files.SetLabel(label)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.label = label
}

// noteOpened is the part of storelife.Open that comes before the first write.
func (d *directory) noteOpened(copies int, checked bool) {
	d.relabel(d.currentLabel().Opened(time.Now().UnixNano(), copies, checked))
	d.mu.Lock()
	defer d.mu.Unlock()
	d.inspection = storelife.NotInspected
}

// inspect executes storelife.Inspect. An acknowledgement does not count, because its loss only repeats messages.
func (d *directory) inspect(ctx context.Context, since int64) error {
	written, err := d.files.WrittenSince(ctx, time.Unix(0, since), d.log)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.inspection = storelife.Untouched
	if err != nil || slices.ContainsFunc(written, func(stream string) bool { return stream != streams.Acks }) {
		d.inspection = storelife.Written
	}
	return nil
}

// report executes storelife.Report. The keepers get the loss even if the disk fails.
func (d *directory) report(loss string) error {
	d.mu.Lock()
	d.loss = loss
	d.mu.Unlock()
	return d.writeFile(d.lossPath(), []byte(loss))
}

// writeOrRemove replaces a file durably, or removes it if the text is empty.
func writeOrRemove(path string, text []byte) error {
	if len(text) == 0 {
		return os.RemoveAll(path)
	}
	return durable.WriteFile(path, text, 0o600)
}

// setComplete sets keeperapi.StoreOffer.Complete.
func (d *directory) setComplete(revision uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.complete = revision
}

// deleteSuperseded executes storelife.DeleteDamaged.
func (d *directory) deleteSuperseded() {
	d.mu.Lock()
	superseded := d.superseded
	d.superseded = nil
	d.mu.Unlock()
	for _, dir := range superseded {
		d.deleteDamaged(dir)
	}
}
