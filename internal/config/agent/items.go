package agent

import (
	"fmt"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// Configuration items differ from other knobs in two ways. Keepers that have lost their state do not know
// an item, which is no order to remove it: the version in use becomes an orphan, and takes the place of the
// node's default until the keepers set the item. And the program can refuse any change of an item.

// recheckEvery is how often a refused item is tried again, because certificates become valid and expire.
const recheckEvery = time.Minute

// orphanItems turns the items in use into orphans.
func (b *book) orphanItems(now time.Time) {
	for name, it := range b.items {
		if id := it.force.at(now).text; keeperapi.IsDocument(name, id) {
			b.orphans[name] = id
		}
	}
}

// releaseOrphans forgets the orphans that a lasting value has replaced.
func (b *book) releaseOrphans() {
	for name := range b.orphans {
		it := b.items[name]
		if h := it.force.held; h != nil && it.reason == "" && h.Layer != keeperapi.LayerCanary && h.Deadline == 0 {
			delete(b.orphans, name)
		}
	}
}

// copyOrphan brings an orphan back when its replacement is taken back.
func (b *book) copyOrphan(name string, from *book) {
	if id := from.orphans[name]; id != "" {
		b.orphans[name] = id
	}
}

// orphan returns the orphan that is in use for a knob, or "".
func (b *book) orphan(name string, now time.Time) string {
	if it := b.items[name]; it.force.at(now).layer != keeperapi.LayerDefault {
		return ""
	}
	return b.orphans[name]
}

func (a *Agent) isItem(name string) bool {
	return a.cfg.Documents != nil && strings.HasPrefix(name, keeperapi.ConfigPrefix)
}

// checkItems removes the items from targets whose change the program refuses, and has the book keep their current versions.
func (a *Agent) checkItems(b *book, targets map[string]target, now time.Time) {
	for name, t := range targets {
		if !a.isItem(name) || t.text == a.seen[name] {
			continue
		}
		err := a.cfg.Documents.CheckChange(name, t.text, now)
		if err == nil {
			continue
		}
		it := b.items[name]
		it.reason, it.why = keeperapi.DriftNacked, reasonOf(fmt.Errorf("%s: %w", name, err))
		it.force = chain{revision: it.want.revision, later: true,
			held: &keeperapi.Held{Value: a.seen[name], Layer: keeperapi.LayerFleet, Scope: keeperapi.Fleet}}
		b.items[name] = it
		delete(targets, name)
		a.unsaved, a.retryAt = true, now.Add(recheckEvery)
		a.cfg.Log.Error("refused to change a configuration item; keeping the version in use", "reason", it.why)
	}
}
