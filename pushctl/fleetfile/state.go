package fleetfile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/text/textlist"
	"github.com/pushfleet/pushfleet/internal/text/tomltext"
)

// State is what the keepers have recorded, without secrets.
type State struct {
	Knobs    []keeperapi.KnobInfo
	Rollouts []keeperapi.Rollout
	Nodes    []keeperapi.NodeInfo
	// Whole says that the fields below were read. Otherwise a file can only have knobs.
	Whole     bool
	Items     []keeperapi.KnobInfo
	Templates map[string]string // by the ID of the document
	Caller    keeperapi.Caller
	Tokens    []keeperapi.Token // only for an admin; without those that pushctl init has saved on hosts
}

// ReadKnobs reads the part of the state that is not Whole.
func ReadKnobs(ctx context.Context, c *keeperapi.Client, r keeperapi.Read) (s *State, err error) {
	s = &State{}
	if s.Rollouts, err = c.Rollouts(ctx, r); err != nil { // first, so that a rollout that ends now is not missed
		return nil, err
	}
	if s.Knobs, err = c.Knobs(ctx, r); err != nil {
		return nil, err
	}
	s.Nodes, err = c.Nodes(ctx, r)
	return s, err
}

// Read reads the whole state.
func Read(ctx context.Context, c *keeperapi.Client, r keeperapi.Read) (*State, error) {
	s, err := ReadKnobs(ctx, c, r)
	if err != nil {
		return nil, err
	}
	s.Whole, s.Templates = true, map[string]string{}
	if s.Items, err = c.Config(ctx, r); err != nil {
		return nil, err
	}
	for _, k := range s.Items {
		for _, v := range k.Values {
			id := s.document(v.Scope, k.Name)
			if item, _ := configitem.OfKnob(k.Name); id == "" || item.Internal {
				continue
			}
			t, err := c.Template(ctx, id, r)
			if refusal, ok := errors.AsType[*keeperapi.Error](err); ok && refusal.Code == keeperapi.CodeNotFound {
				return nil, fmt.Errorf("cannot read %s: %s; if the keepers are older than this pushctl, upgrade them first", k.Name, refusal.Message)
			}
			if err != nil {
				return nil, err
			}
			s.Templates[id] = t.Text
		}
	}
	if s.Caller, err = c.WhoAmI(ctx); err != nil || s.Caller.Role != keeperapi.RoleAdmin {
		return s, err
	}
	s.Tokens, err = c.Tokens(ctx, r)
	s.Tokens = slices.DeleteFunc(s.Tokens, func(t keeperapi.Token) bool { return isHostAdmin(t.Name) })
	return s, err
}

func isHostAdmin(token string) bool { return strings.HasPrefix(token, keeperapi.HostAdmin("")) }

// knob returns a knob or an item, or nil.
func (s *State) knob(name string) *keeperapi.KnobInfo {
	for _, all := range [][]keeperapi.KnobInfo{s.Knobs, s.Items} {
		if i := slices.IndexFunc(all, func(k keeperapi.KnobInfo) bool { return k.Name == name }); i >= 0 {
			return &all[i]
		}
	}
	return nil
}

// value returns what a scope says now, or nil.
func (s *State) value(scope keeperapi.Scope, name string) *keeperapi.Value {
	if k := s.knob(name); k != nil {
		if i := slices.IndexFunc(k.Values, func(v keeperapi.ScopedValue) bool { return v.Scope == scope }); i >= 0 {
			return &k.Values[i].Value
		}
	}
	return nil
}

// document returns the ID of the lasting version of an item in a scope, or "".
func (s *State) document(scope keeperapi.Scope, name string) string {
	if v := s.value(scope, name).Lasting(); v != nil && keeperapi.IsDocument(name, v.Value) {
		return v.Value
	}
	return ""
}

// settings returns the scope's own version of the start settings.
func (s *State) settings(scope keeperapi.Scope) configitem.Values {
	values, _ := configitem.ParseValues([]byte(s.Templates[s.document(scope, settingsKnob)])) // the keepers have written it
	return values
}

// Revision returns the last change of any knob or item.
func (s *State) Revision() (last uint64) {
	for _, k := range slices.Concat(s.Knobs, s.Items) {
		last = max(last, k.Last)
	}
	return last
}

// Lasting returns the values of the knobs by scope: of a temporary value the one below it, and nothing of a rollout.
func (s *State) Lasting() map[keeperapi.Scope]map[string]string {
	all := map[keeperapi.Scope]map[string]string{}
	for _, k := range s.Knobs {
		for _, v := range k.Values {
			if v.Lasting() == nil {
				continue
			}
			if all[v.Scope] == nil {
				all[v.Scope] = map[string]string{}
			}
			all[v.Scope][k.Name] = v.Lasting().Value
		}
	}
	return all
}

// Covers reports whether a node is in a scope. An unknown node has no labels.
func (s *State) Covers(scope keeperapi.Scope, node string) bool {
	i := slices.IndexFunc(s.Nodes, func(n keeperapi.NodeInfo) bool { return n.ID == node })
	return scope == keeperapi.Fleet || i >= 0 && scope.Covers(node, s.Nodes[i].Labels)
}

// File returns the lasting values of everything. A secret is configitem.Hidden.
func (s *State) File() File {
	f := s.ownSettings()
	for scope, values := range s.Lasting() {
		for name, text := range values {
			f.put(scope, name, KnobEntry(&s.knob(name).Decl, text))
		}
	}
	for _, k := range s.Items {
		for _, v := range k.Values {
			item, known := configitem.OfKnob(k.Name)
			if text := s.Templates[s.document(v.Scope, k.Name)]; text != "" && known && k.Name != settingsKnob {
				f.put(v.Scope, k.Name, Entry{Value: itemValue(item, text)})
			}
		}
	}
	for _, t := range s.Tokens {
		f.put(tokens, t.Name, Entry{Value: tokenTable(t)})
	}
	return f
}

// KnobEntry returns the entry for a knob's value.
func KnobEntry(d *keeperapi.Decl, text string) Entry {
	if d.List() && text != d.Values[0] {
		return Entry{Value: anys(textlist.Split(text))}
	}
	return Entry{Value: knobText(text)}
}

// knobText is a knob's value in the keepers' form.
type knobText string

func itemValue(item configitem.Item, template string) any {
	switch item.Form {
	case configitem.FormList:
		return anys(strings.Split(strings.TrimSpace(template), "\n"))
	case configitem.FormTable:
		t := table{}
		_, _ = tomltext.Decode([]byte(template), &t) // the keepers have written it
		return t
	}
	return template
}

func anys(texts []string) []any {
	list := make([]any, len(texts))
	for i, text := range texts {
		list[i] = text
	}
	return list
}
