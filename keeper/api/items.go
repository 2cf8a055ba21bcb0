package api

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/keeper/acme"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// SetItems changes configuration items for the whole fleet on behalf of the leading keeper itself, unless one has
// changed after a revision. It has the checks of an operator's change, and waits for the nodes. A nil content unsets an item.
func (s *Server) SetItems(ctx context.Context, who string, items map[string][]byte, ifRev uint64) error {
	ctx, cancel := context.WithTimeout(ctx, changeWait+readWait)
	defer cancel()
	_, err := s.setItems(ctx, identity{Who: who}, keeperapi.Ask{WaitMS: readWait.Milliseconds()}, fleetVersions(items), ifRev)
	return err
}

// version is the content of an item in one scope; nil unsets it.
type version struct {
	item    string
	scope   keeperapi.Scope
	content []byte
}

func fleetVersions(items acme.Items) (all []version) {
	for _, name := range slices.Sorted(maps.Keys(items)) {
		all = append(all, version{name, keeperapi.Fleet, items[name]})
	}
	return all
}

func (s *Server) setItems(ctx context.Context, who identity, ask keeperapi.Ask, versions []version, ifRev uint64) (*keeperapi.Answer, error) {
	var changes []keeperapi.Assign
	for _, v := range versions {
		upload := &keeperapi.DocumentRequest{Document: keeperapi.Document{Item: v.item, Content: v.content}}
		if upload.Content != nil {
			if _, err := s.putDocument(ctx, nil, who, upload); err != nil {
				return nil, err
			}
		}
		changes = append(changes, keeperapi.Assign{Knob: keeperapi.ConfigPrefix + v.item, Scope: v.scope, Value: upload.ID, Unset: upload.Content == nil})
	}
	changes, err := s.canonical(changes)
	if err != nil {
		return nil, err
	}
	command := state.Command{Op: state.OpTxn, Who: who.Who, From: who.From, Why: ask.Why, Body: keeperapi.Txn{Changes: changes, IfRev: &ifRev}}
	return s.commit(ctx, &change{Command: command, want: changes, ask: ask}, "")
}

func (s *Server) changeDomains(ctx context.Context, _ *http.Request, who identity, b *keeperapi.DomainsRequest) (any, error) {
	var warnings []keeperapi.Warning
	edited, err := s.cfg.ACME.Edit(ctx, b, func(items acme.Items, settings acme.Versions, ifRev uint64) (uint64, error) {
		versions := fleetVersions(items)
		for _, scope := range slices.Sorted(maps.Keys(settings)) {
			if err := s.checkOverlap(scope); err != nil {
				return 0, err
			}
			versions = append(versions, version{configitem.Settings, scope, settings[scope]})
		}
		answer, err := s.setItems(ctx, who, b.Ask, versions, ifRev)
		if err != nil {
			return 0, err
		}
		warnings = answer.Warnings
		if b.DryRun {
			return 0, nil
		}
		return answer.Revision, nil
	})
	if err != nil {
		return nil, err
	}
	certificates := keeperapi.Delta{Knob: keeperapi.ConfigPrefix + configitem.Certificates, Scope: keeperapi.Fleet}
	if !slices.Contains(edited.Knobs, certificates.Knob) { // they change when an order has succeeded
		warnings = append(warnings, s.hiddenVersions([]keeperapi.Delta{certificates})...)
	}
	edited.Warnings = warnings
	return edited, nil
}

// checkOverlap refuses to rewrite the settings of a group if one of its nodes uses those of another group. The newest
// version applies, so that node would get other settings.
func (s *Server) checkOverlap(scope keeperapi.Scope) error {
	for _, n := range s.cfg.State.Nodes() {
		h, ok := s.cfg.State.HeldBy(n.ID, keeperapi.ConfigPrefix+configitem.Settings)
		if ok && h.Scope != scope && h.Layer == scope.Layer() && scope.Covers(n.ID, n.Labels) {
			return refuse(keeperapi.CodeMalformed, "the listeners must change, but %s has settings for both %s and %s: remove one version with pushctl config unset settings --on SCOPE", n.ID, h.Scope, scope)
		}
	}
	return nil
}
