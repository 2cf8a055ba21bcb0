// Package fleetfile is a fleet's configuration as one TOML file. It reads and writes such files, and plans the
// changes that make a fleet match one. It knows configuration items only by their declarations in package configitem.
package fleetfile

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/internal/text/tomltext"
)

// The tables at the top that are no scopes.
const (
	tokens      keeperapi.Scope = "tokens"
	domains                     = "domains" // holds the fleet's version of domainsKnob
	domainsKnob                 = keeperapi.ConfigPrefix + configitem.ACME
)

// keysMax limits the keys of one file, and so the time for suggestions.
const keysMax = 100_000

// File has the knobs, settings and items of each scope by their full names, and the API tokens like a scope.
type File map[keeperapi.Scope]map[string]Entry

// Entry is a value of TOML, in which a reference or omit can take the place of a table.
type Entry struct {
	Value any
	Where string // file and line
}

// omit takes back what an earlier file has.
type omit struct{}

type table = map[string]any

func (f File) put(scope keeperapi.Scope, name string, e Entry) {
	if f[scope] == nil {
		f[scope] = map[string]Entry{}
	}
	f[scope][name] = e
}

// Scopes lists the fleet first, then labels, then nodes.
func (f File) Scopes() []keeperapi.Scope {
	rank := map[keeperapi.Layer]int{keeperapi.LayerGroup: 1, keeperapi.LayerNode: 2}
	all := slices.SortedFunc(maps.Keys(f), func(a, b keeperapi.Scope) int {
		return cmp.Or(cmp.Compare(rank[a.Layer()], rank[b.Layer()]), cmp.Compare(a, b))
	})
	return slices.DeleteFunc(all, func(s keeperapi.Scope) bool { return s == tokens })
}

// Load reads files, of which "-" is the standard input. Later files override earlier ones. With an error of the type
// Mistakes, it also returns the correct entries, in which Compare can find more.
func Load(names []string, stdin io.Reader) (File, error) {
	f, all := File{}, Mistakes{}
	for i, name := range names {
		text, err := textfile.ReadTextArgument(name, stdin, textfile.BytesMax)
		if err == nil {
			err = f.Overlay(name, text)
		}
		if mistakes, ok := errors.AsType[Mistakes](err); ok {
			all = append(all, mistakes...)
		} else if err != nil {
			return nil, err
		}
		if len(f)+len(all) == 0 && i < len(names)-1 { // as after a failed command before a pipe
			return nil, fmt.Errorf("%s is empty, so the later files have nothing to override: check it", name)
		}
	}
	return f, all.err()
}

// Overlay adds the text of a file. Tables are merged key by key, and all other values are replaced.
func (f File) Overlay(name string, text []byte) error {
	var top table
	meta, err := tomltext.Decode(text, &top)
	if syntax, ok := errors.AsType[toml.ParseError](err); ok {
		return fmt.Errorf("%s:%d: %s", name, syntax.Position.Line, syntax.Message)
	}
	if err == nil && len(meta.Keys()) > keysMax {
		err = fmt.Errorf("the file has more than %d keys", keysMax)
	}
	if err = cmp.Or(err, settings.CheckFormat(top["format"])); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	delete(top, "format")
	p := &parser{into: f, name: name, text: text, lines: tomltext.Lines(text), seen: File{}}
	for _, key := range sorted(top) {
		if !p.mistakes.full() {
			p.mistakes.add(p.top(key, top[key]))
		}
	}
	return p.mistakes.err()
}

func sorted[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// parser reads one file. A path is the full name of a key.
type parser struct {
	into, seen File
	name       string
	text       []byte
	lines      map[string]int
	mistakes   Mistakes
}

// where falls back to the line of an inline table.
func (p *parser) where(path string) string {
	for p.lines[path] == 0 && strings.Contains(path, ".") {
		path = path[:strings.LastIndexByte(path, '.')]
	}
	return fmt.Sprintf("%s:%d", p.name, p.lines[path])
}

func (p *parser) errorAt(path, format string, args ...any) error {
	return fmt.Errorf("%s: %s", p.where(path), fmt.Sprintf(format, args...))
}

// suggest ends the sentence about an unknown name.
func suggest(name string, known []string, otherwise string) string {
	if near := knob.Closest(name, known); near != "" {
		return "; did you mean " + near + "?"
	}
	return "; " + otherwise
}

func isOmit(value any) bool {
	t, ok := value.(table)
	return ok && len(t) == 1 && t["omit"] == true
}

var labelScope = regexp.MustCompile(`^[\w.:/@-]+=[\w.:/@-]+$`)

// omitsNothing is the error for an omit without an earlier value, which is most likely a typo.
func (p *parser) omitsNothing(path, name string, earlier []string) error {
	return p.errorAt(path, "no earlier file has %.100q, so there is nothing to omit%s", name, suggest(name, earlier, "remove the line"))
}

func (p *parser) top(key string, value any) error {
	t, isTable := value.(table)
	scope := keeperapi.Scope(key)
	label, labelValue := scope.Label()
	switch {
	case isTable && key == domains:
		return p.entry(keeperapi.Fleet, key, domainsKnob, t)
	case !isTable || scope != keeperapi.Fleet && scope != tokens && (label == "" || labelValue == ""):
		return p.errorAt(key, "%.100s is not a scope%s", key, suggest(key, []string{"fleet", domains, string(tokens)}, `put values under [fleet], ["app=shop"] or ["node=gw-3"]`))
	case scope != keeperapi.Fleet && scope != tokens && !labelScope.MatchString(key):
		return p.errorAt(key, "%.100q is not a scope: write NAME=VALUE without spaces, and with only letters, digits and _.:/@-", key)
	case isOmit(t) && p.into[scope] == nil:
		var earlier []string
		for scope := range p.into {
			earlier = append(earlier, string(scope))
		}
		return p.omitsNothing(key, key, slices.Sorted(slices.Values(earlier)))
	case isOmit(t):
		delete(p.into, scope)
		return nil
	case p.into[scope] == nil:
		p.into[scope] = map[string]Entry{}
	}
	p.flatten(scope, "", t)
	return nil
}

// flatten finds the entries of a scope. Their names may be dotted, quoted or tables.
func (p *parser) flatten(scope keeperapi.Scope, prefix string, t table) {
	for _, key := range sorted(t) {
		if p.mistakes.full() {
			return
		}
		name := prefix + key
		below, isTable := t[key].(table)
		if isTable && len(below) > 0 && scope != tokens && !configitem.IsKnob(name) && !isOmit(below) && prefix != keeperapi.ConfigPrefix {
			p.flatten(scope, name+".", below)
		} else if !isTable || len(below) > 0 || scope == tokens || prefix == keeperapi.ConfigPrefix || configitem.IsKnob(name) {
			p.mistakes.add(p.entry(scope, string(scope)+"."+name, name, t[key]))
		}
	}
}

func (p *parser) entry(scope keeperapi.Scope, path, name string, value any) (err error) {
	if scope != tokens {
		if name = knob.UpgradeName(name); name == "" {
			return nil
		}
	}
	if _, twice := p.seen[scope][name]; twice {
		return p.errorAt(path, "%s occurs twice in [%s]: remove one", name, scope)
	}
	p.seen.put(scope, name, Entry{})
	item, isItem := configitem.OfKnob(name)
	earlier := p.into[scope][name].Value
	switch inherits := scope != keeperapi.Fleet && scope != tokens && isSetting(name); {
	case isOmit(value) && earlier == nil && !inherits:
		return p.omitsNothing(path, name, sorted(p.into[scope]))
	case isOmit(value):
		value = omit{}
	case scope == tokens:
		value, err = p.fields(path, value, tokenFields())
	case isItem:
		value, err = p.item(path, item, value, earlier)
	default:
		value = settings.AsWritten(p.text, name, value)
	}
	if err == nil {
		p.into.put(scope, name, Entry{merge(earlier, value), p.where(path)})
	}
	return err
}

func (p *parser) item(path string, item configitem.Item, value, earlier any) (any, error) {
	t, isTable := value.(table)
	switch {
	case item.Name == configitem.Settings:
		return nil, p.errorAt(path, "%s has no table of its own: write its keys, such as listen, directly into the scope", item.Knob())
	case item.Internal:
		return nil, p.errorAt(path, "only the keepers set %s: remove it", item.Knob())
	case item.Form != configitem.FormTable || isReference(value):
		return p.value(path, value)
	case !item.Named || !isTable:
		return p.fields(path, value, item.Fields())
	}
	before, _ := earlier.(table)
	for _, name := range sorted(t) {
		var err error
		switch {
		case !isOmit(t[name]):
			t[name], err = p.fields(path+"."+name, t[name], item.Fields())
		case before[name] == nil:
			err = p.omitsNothing(path+"."+name, name, sorted(before))
		default:
			t[name] = omit{}
		}
		if err != nil {
			p.mistakes.add(err)
			delete(t, name)
		}
	}
	return t, nil
}

// fields reads a table that may have only the known keys.
func (p *parser) fields(path string, value any, known []string) (any, error) {
	t, isTable := value.(table)
	if !isTable {
		return nil, p.errorAt(path, "%.100s must be a table", path)
	}
	var unknown error // the last is returned, so that the caller drops the table
	for _, field := range sorted(t) {
		if _, nested := t[field].(table); !slices.Contains(known, field) {
			advice := "use " + strings.Join(known, ", ")
			if nested {
				advice = "put a name with dots in quotes"
			}
			p.mistakes.add(unknown)
			unknown = p.errorAt(path+"."+field, "there is no key %.100q in [%.100s]%s", field, path, suggest(field, known, advice))
		}
	}
	if unknown != nil {
		return nil, unknown
	}
	return p.value(path, t)
}

// value replaces the tables that are references or omit.
func (p *parser) value(path string, value any) (_ any, err error) {
	switch v := value.(type) {
	case []any:
		for i := range v {
			if v[i], err = p.value(path, v[i]); err != nil || v[i] == (omit{}) {
				return nil, cmp.Or(err, p.errorAt(path, "an entry of a list cannot be omitted: write the list without it"))
			}
		}
	case table:
		if isOmit(v) {
			return omit{}, nil
		}
		if isReference(v) {
			return p.reference(path, v)
		}
		for _, key := range sorted(v) {
			if v[key], err = p.value(path+"."+key, v[key]); err != nil {
				return nil, err
			}
		}
	}
	return value, nil
}

// dir is where the file's relative references begin.
func (p *parser) dir() string { return filepath.Dir(p.name) }

func merge(base, over any) any {
	changes, isTable := over.(table)
	if !isTable {
		return over
	}
	merged := table{}
	if t, ok := base.(table); ok {
		maps.Copy(merged, t)
	}
	for key, value := range changes {
		merged[key] = merge(merged[key], value)
		if value == (omit{}) {
			delete(merged, key)
		}
	}
	return merged
}
