package agent

import (
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// Documents holds the documents to which the values of a program's knob.Document refer. Its methods
// may be called from several goroutines.
type Documents interface {
	// Offer holds a document in memory, until Withdraw.
	Offer(keeperapi.Document)
	// Withdraw forgets the offered documents.
	Withdraw()
	// Save writes the offered documents among ids to disk.
	Save(ids []string) error
	// Prune deletes all other documents from disk.
	Prune(ids []string)
	// Has reports whether a document is on disk and intact.
	Has(id string) bool
	// CheckChange returns why the running program must not change a knob.Document to this value.
	CheckChange(knob, value string, now time.Time) error
}

// Document implements keeperapi.DocumentHandler.
func (h handler) Document(d keeperapi.Document) {
	if h.cfg.Documents != nil {
		h.cfg.Documents.Offer(d)
	}
}

// documents returns the IDs of all documents that the book may need.
func (b *book) documents() (ids []string) {
	for name, it := range b.items {
		ids = slices.Concat(ids, it.want.held.Documents(name), it.force.held.Documents(name))
	}
	return slices.AppendSeq(ids, maps.Values(b.orphans))
}

// saveDocuments comes before the book is written, so that a book on disk never refers to a missing document.
func (a *Agent) saveDocuments() error {
	if a.cfg.Documents == nil {
		return nil
	}
	return a.cfg.Documents.Save(a.book.documents())
}

func (a *Agent) pruneDocuments() {
	if a.cfg.Documents != nil && a.connectedOnce {
		a.cfg.Documents.Prune(append(a.book.documents(), a.proven.documents()...))
	}
}

// withdrawDocuments ends the offers for an update or a check, unless the disk has yet to take them.
func (a *Agent) withdrawDocuments() {
	if a.cfg.Documents != nil && a.saveDocuments() == nil {
		a.cfg.Documents.Withdraw()
	}
}

// lacksDocuments reports whether the keepers must send all values again, with their documents.
func (a *Agent) lacksDocuments() bool {
	return a.cfg.Documents != nil && slices.ContainsFunc(a.book.documents(), func(id string) bool { return !a.cfg.Documents.Has(id) })
}

// adoptKnobs takes over the knobs that the program has declared in response to a change, and reports
// whether there were any. Values that the keepers have sent for them apply from now on.
func (a *Agent) adoptKnobs() bool {
	if a.cfg.Registry.Len() == len(a.own.base) {
		return false
	}
	states := a.cfg.Registry.List()
	for i, s := range states {
		if base, ok := a.own.base[s.Name]; ok {
			states[i] = base
		}
	}
	atStart := maps.Clone(a.own.atStart)
	a.own = ownOf(states)
	a.own.atStart, a.seen = atStart, nil
	a.look()
	if a.connectedOnce { // otherwise the first hello has the new schema
		a.say(keeperapi.NodeFrame{Hello: &keeperapi.Hello{Join: keeperapi.Join{ID: a.cfg.ID, Schema: a.own.hash, Definition: a.own.schema}}})
	}
	return true
}
