package state

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// The record of the stores travels as a document to which no knob refers, because release 0.9.0 has no other command
// for it.

// RecordStores returns the command that replaces the record of the stores.
func RecordStores(record *keeperapi.Stores) Command {
	return Command{Op: OpDocument, Body: recordDocument(keeperapi.StoresItem, record)}
}

func recordDocument(item string, record any) keeperapi.Document {
	content, _ := json.Marshal(record) // only numbers and strings
	sum := sha256.Sum256(content)
	id := keeperapi.DocumentPrefix + hex.EncodeToString(sum[:16])
	return keeperapi.Document{ID: id, Item: item, Content: content}
}

// takeStores keeps the record that a document carries, if it carries one.
func (s *State) takeStores(d *keeperapi.Document) {
	record := &keeperapi.Stores{}
	if d.Item == keeperapi.StoresItem && json.Unmarshal(d.Content, record) == nil {
		s.stores = record
	}
}

// Stores returns the record of the stores, which must not be changed. It is nil in a fleet that has never had a store.
func (s *State) Stores() *keeperapi.Stores {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.stores
}
