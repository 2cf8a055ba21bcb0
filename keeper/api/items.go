package api

import (
	"context"
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// SetItems changes configuration items for the whole fleet on behalf of the leading keeper itself. It has the checks
// of an operator's change, and waits for the nodes. A nil content unsets an item.
func (s *Server) SetItems(ctx context.Context, who string, items map[string][]byte) error {
	ctx, cancel := context.WithTimeout(ctx, changeWait+readWait)
	defer cancel()
	var changes []keeperapi.Assign
	for _, name := range slices.Sorted(maps.Keys(items)) {
		upload := &keeperapi.DocumentRequest{Document: keeperapi.Document{Item: name, Content: items[name]}}
		if upload.Content != nil {
			if _, err := s.putDocument(ctx, nil, identity{Who: who}, upload); err != nil {
				return err
			}
		}
		changes = append(changes, keeperapi.Assign{Knob: keeperapi.ConfigPrefix + name, Scope: keeperapi.Fleet, Value: upload.ID, Unset: upload.Content == nil})
	}
	changes, err := s.canonical(changes)
	if err != nil {
		return err
	}
	command := state.Command{Op: state.OpTxn, Who: who, Body: keeperapi.Txn{Changes: changes}}
	_, err = s.commit(ctx, &change{Command: command, want: changes, ask: keeperapi.Ask{WaitMS: readWait.Milliseconds()}}, "")
	return err
}
