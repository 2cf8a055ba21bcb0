package state

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// versionDocuments is the version from which the state holds documents.
const versionDocuments = 5

// uploadGraceMS is how long a document is kept although no value refers to it yet.
const uploadGraceMS = 10 * 60 * 1000

// document is never changed: a new upload replaces it.
type document struct {
	keeperapi.Document
	Uploaded keeperapi.Time `json:"uploaded_ms"`
}

// judgeDocument stores a document, and drops the documents that are no longer needed. It makes no
// revision, because nothing changes for a node.
func (s *State) judgeDocument(c *command, b *keeperapi.Document) (commit, *keeperapi.Error) {
	if !named(b.ID, 64) || !strings.HasPrefix(b.ID, keeperapi.DocumentPrefix) || !named(b.Item, 64) {
		return nil, refuse(keeperapi.CodeMalformed, "the document's ID or item name is invalid: omit the ID, and use an item name listed by pushctl config get")
	}
	if len(b.Content) > keeperapi.DocumentBytesMax {
		return nil, refuse(keeperapi.CodeTooLong, "the document has %d bytes, but the limit is %d: shorten it", len(b.Content), keeperapi.DocumentBytesMax)
	}
	if old := s.documents[b.ID]; old != nil && (old.Item != b.Item || !bytes.Equal(old.Content, b.Content)) {
		return nil, refuse(keeperapi.CodeExists, "the document %s already exists with different content: omit the ID", b.ID)
	}
	kept := s.neededDocuments(c.At)
	kept[b.ID] = &document{*b, c.At}
	size := 0
	for _, d := range kept {
		size += len(d.Content)
	}
	if len(kept) > keeperapi.DocumentsMax || size > keeperapi.DocumentsBytesMax {
		return nil, refuse(keeperapi.CodeTooMany, "the keepers hold at most %d documents with %d bytes in total: unset some items, or wait 10 minutes until unused uploads are dropped",
			keeperapi.DocumentsMax, keeperapi.DocumentsBytesMax)
	}
	return func(t *turn) keeperapi.Result {
		s.documents = kept
		s.takeStores(b)
		s.takeRoster(t, b)
		return keeperapi.Result{}
	}, nil
}

// neededDocuments returns the documents that are in use, were uploaded recently, or are among the latest versions of their item.
func (s *State) neededDocuments(now keeperapi.Time) map[string]*document {
	kept, knobs := map[string]*document{}, map[string]bool{}
	keep := func(id string) {
		if d := s.documents[id]; d != nil {
			kept[id] = d
		}
	}
	var keepValue func(*keeperapi.Value)
	keepValue = func(v *keeperapi.Value) {
		for ; v != nil; v = v.Before {
			keep(v.Value)
			keepValue(v.Under)
		}
	}
	for id, d := range s.documents { // any order: only sets are built
		knobs[keeperapi.ConfigPrefix+d.Item] = true
		if now-d.Uploaded < uploadGraceMS {
			keep(id)
		}
	}
	for knob := range knobs {
		for _, values := range s.scopes {
			keepValue(values[knob])
		}
		if r := s.rolloutOf(knob); r != nil {
			for _, a := range r.Assignments() {
				keep(a.Value)
			}
		}
		for _, id := range s.latestVersions(knob) {
			keep(id)
		}
	}
	return kept
}

// latestVersions returns the documents that a knob had last. Failed rollouts do not count, so they displace no good version.
func (s *State) latestVersions(knob string) (ids []string) {
	if s.history[knob] == nil {
		return nil
	}
	for _, c := range slices.Backward(s.history[knob].Changes) {
		for _, id := range []string{text(c.New), text(c.Old)} {
			if c.Scope.Layer() != keeperapi.LayerCanary && keeperapi.IsDocument(knob, id) && len(ids) < keeperapi.DocumentVersions && !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
	}
	return ids
}

// lacksDocument reports whether a value refers to a document that the state does not hold for that knob.
func (s *State) lacksDocument(c *command, knob, value string) bool {
	if max(s.version, c.V) < versionDocuments || !keeperapi.IsDocument(knob, value) {
		return false
	}
	d := s.documents[value]
	return d == nil || keeperapi.ConfigPrefix+d.Item != knob
}

// Document returns a document, whose content must not be changed.
func (s *State) Document(id string) (d keeperapi.Document, ok bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if p := s.documents[id]; p != nil {
		return p.Document, true
	}
	return d, false
}

// Item returns the content that a configuration item has for the whole fleet, or nil. It must not be changed.
func (s *State) Item(name string) []byte {
	d, _ := s.Document(s.Says(keeperapi.Fleet, keeperapi.ConfigPrefix+name))
	return d.Content
}

// ScopedItem returns the versions of an item for groups and nodes. They must not be changed.
func (s *State) ScopedItem(name string) map[keeperapi.Scope][]byte {
	versions := map[keeperapi.Scope][]byte{}
	values, _, _ := s.Values()
	for scope, knobs := range values {
		v := knobs[keeperapi.ConfigPrefix+name]
		if v == nil || scope == keeperapi.Fleet || scope.Layer() == keeperapi.LayerCanary {
			continue
		}
		if d, ok := s.Document(v.Value); ok {
			versions[scope] = d.Content
		}
	}
	return versions
}

// EarlierItems returns the replaced versions of an item that are still stored. They must not be changed.
func (s *State) EarlierItems(name string) (all [][]byte) {
	changes, _, _ := s.History(keeperapi.ConfigPrefix + name)
	for _, c := range changes {
		if c.Old == nil {
			continue
		}
		if d, ok := s.Document(c.Old.Value); ok {
			all = append(all, d.Content)
		}
	}
	return all
}

// Documents returns the documents of the configuration items by ID. Their contents must not be changed.
func (s *State) Documents() (all []keeperapi.Document) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, id := range slices.Sorted(maps.Keys(s.documents)) {
		if d := s.documents[id].Document; d.Item != keeperapi.StoresItem && d.Item != rosterItem {
			all = append(all, d)
		}
	}
	return all
}

// Declares reports whether a node declares a knob.
func (s *State) Declares(node, knob string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.nodes[node] != nil && s.declares(s.nodes[node], knob)
}
