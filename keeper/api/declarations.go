package api

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// declarations returns the different ways in which live builds declare a knob,
// in a fixed order; none is an error with a suggestion.
func (s *Server) declarations(name string) ([]keeperapi.Decl, error) {
	schemas := s.cfg.State.Schemas()
	var out []keeperapi.Decl
	for _, hash := range slices.Sorted(maps.Keys(schemas)) {
		decls := schemas[hash]
		if i, ok := slices.BinarySearchFunc(decls, name, byName); ok {
			out = append(out, decls[i])
		}
	}
	if len(out) > 0 {
		return out, nil
	}
	names := s.cfg.State.Knobs()
	if len(names) == 0 {
		return nil, &keeperapi.Error{Code: keeperapi.CodeUnknownKnob, Knob: name,
			Message: "no knobs are known because no node is connected; start a node, or see pushctl nodes"}
	}
	e := refuse(keeperapi.CodeUnknownKnob, "no node declares a knob %q; see pushctl knob list", clip(name, 100))
	if near := knob.Closest(name, names); near != "" {
		e = refuse(keeperapi.CodeUnknownKnob, "no node declares a knob %q; did you mean %s?", clip(name, 100), near)
	}
	e.Knob = name
	return nil, e
}

func byName(d keeperapi.Decl, name string) int { return strings.Compare(d.Name, name) }

// declaration returns one of them, for texts.
func (s *Server) declaration(name string) (*keeperapi.Decl, error) {
	all, err := s.declarations(name)
	if err != nil {
		return nil, err
	}
	return &all[0], nil
}

// canonical turns values as people write them into what nodes print, which is
// all that the replicated state reads. Builds may declare other ranges: a value
// passes when one of them takes it, and the state judges for each node.
func (s *Server) canonical(changes []keeperapi.Assign) ([]keeperapi.Assign, error) {
	out := slices.Clone(changes)
	for i := range out {
		a := out[i]
		decls, err := s.declarations(a.Knob)
		if a.Unset {
			continue // what nobody declares any more must be removable
		}
		if d := configitem.AppKnob(a.Knob); err != nil && d != nil && a.Lasting {
			decls, err = []keeperapi.Decl{*d}, nil
		}
		if err != nil {
			return nil, err
		}
		if err := knob.CheckNewValue(a.Knob, a.Value, s.cfg.State.Knobs()); err != nil {
			return nil, &keeperapi.Error{Code: keeperapi.CodeSyntax, Knob: a.Knob, Message: err.Error()}
		}
		out[i].List = decls[0].List()
		if out[i].Value, err = canonicalFor(decls, a); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func canonicalFor(decls []keeperapi.Decl, a keeperapi.Assign) (string, error) {
	var first error
	for _, d := range decls {
		text, err := d.Canonical(a.Value)
		if err == nil {
			return text, nil
		}
		if first == nil {
			first = err
		}
	}
	code := keeperapi.CodeSyntax
	if e, ok := errors.AsType[*knob.Error](first); ok && e.Code == knob.CodeRange {
		code = keeperapi.CodeRange
	}
	return "", &keeperapi.Error{Code: code, Knob: a.Knob, Message: first.Error()}
}
