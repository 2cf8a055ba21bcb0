package nodes

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// documentFramesMax limits the cache of documentFrames.
const documentFramesMax = 32

// documentFrames encodes each document once for all sessions.
type documentFrames struct {
	mu   sync.Mutex
	byID map[string][]byte
}

func (f *documentFrames) get(d *keeperapi.Document) []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byID[d.ID] == nil {
		if f.byID == nil || len(f.byID) == documentFramesMax {
			f.byID = map[string][]byte{}
		}
		f.byID[d.ID] = encode(&keeperapi.KeeperFrame{Document: d})
	}
	return f.byID[d.ID]
}

// putWithDocuments sends a frame, directly after the documents to which it refers. A program that
// does not declare an item, and a node that has lost its rights, get no document.
func (s *session) putWithDocuments(frame []byte, ids []string) error {
	var frames [][]byte
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		d, ok := s.all.cfg.State.Document(id)
		if ok && s.all.cfg.State.Declares(s.join.ID, keeperapi.ConfigPrefix+d.Item) && s.mayKnowSecret() {
			frames = append(frames, s.all.documents.get(&d))
		}
	}
	return s.put(append(frames, frame)...)
}

func documentsOf(all *keeperapi.Effective, delta *keeperapi.Changed) (ids []string) {
	if all != nil {
		for knob, h := range all.Knobs {
			ids = append(ids, h.Documents(knob)...)
		}
		return ids
	}
	for knob, h := range delta.Knobs {
		ids = append(ids, h.Documents(knob)...)
	}
	return ids
}

func (q *Question) documents() (ids []string) {
	for _, knob := range slices.Sorted(maps.Keys(q.Values)) {
		if keeperapi.IsDocument(knob, q.Values[knob]) {
			ids = append(ids, q.Values[knob])
		}
	}
	return ids
}

// redeclare takes the new schema of a node that has declared more knobs, as it does for a new application.
func (s *session) redeclare(ctx context.Context, h *keeperapi.Hello) error {
	if no := s.barred(); no != nil {
		return no
	}
	s.mu.Lock()
	join := s.join
	join.Schema, join.Definition, join.Knobs = h.Schema, h.Definition, s.ack
	s.mu.Unlock()
	r, err := s.all.cfg.Propose(ctx, state.Command{Op: state.OpJoin, From: s.from, Body: &join})
	if err != nil {
		return err
	}
	if r.Error != nil {
		return r.Error
	}
	if err := s.undoJoinIfBarred(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	s.join.Schema, s.urgent = h.Schema, true // a join clears the node's health
	s.mu.Unlock()
	s.all.wake()
	return nil
}
