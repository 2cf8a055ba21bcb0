package settings

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/internal/text/textlist"
	"github.com/pushfleet/pushfleet/internal/text/tomltext"
)

// keysMax is far above the number of settings. It limits the time that suggestions for unknown keys can take.
const keysMax = 10_000

// file reads the TOML file. Only the default file may be absent.
func (l *loader[C]) file(path string, optional bool) {
	data, err := textfile.ReadWith(l.readFile, path)
	if err != nil {
		if !optional || !errors.Is(err, fs.ErrNotExist) {
			l.problem(flagConfig, err.Error(), l.sources.Source(flagConfig))
		}
		return
	}
	var tree map[string]any
	if _, err := tomltext.Decode(data, &tree); err != nil {
		l.problem("", tomlError(err), path)
		return
	}
	if err := CheckFormat(tree["format"]); err != nil {
		l.problem("", err.Error(), path)
		return
	}
	delete(tree, "format")
	leaves := map[string]any{}
	flatten(leaves, "", tree)
	maps.DeleteFunc(leaves, func(name string, _ any) bool { return slices.Contains(l.Ignored, name) })
	if len(leaves) > keysMax {
		l.problem("", fmt.Sprintf("the file has more than %d keys", keysMax), path)
		return
	}
	lines := tomltext.Lines(data)
	for _, name := range slices.Sorted(maps.Keys(leaves)) {
		l.leaf(name, AsWritten(data, name, leaves[name]), fmt.Sprintf("%s:%d", path, lines[name]))
	}
	for _, k := range l.Keys {
		if err := k.checkList(leaves[k.Name]); err != nil {
			l.problem(k.Name, err.Error(), l.sources.Source(k.Name))
		}
	}
}

// overlay applies Program.Overlay to the keys that no variable or flag has set.
func (l *loader[C]) overlay() {
	if l.Overlay == nil {
		return
	}
	l.layer = LayerOverlay
	text, source := l.Overlay(&l.cfg, l.readFile)
	var tree map[string]any
	if _, err := tomltext.Decode(text, &tree); err != nil {
		l.problem("", tomlError(err), source)
		return
	}
	leaves := map[string]any{}
	flatten(leaves, "", tree)
	for _, name := range slices.Sorted(maps.Keys(leaves)) {
		if !l.sources.overridesFile(name) {
			l.leaf(name, leaves[name], source)
			continue
		}
		texts, _ := textsOf(leaves[name]) // the value has no effect
		l.trace(name, texts, source)
	}
}

// Format is the newest form that this build reads of the TOML files that people
// write: configurations, contexts of pushctl, exported knobs.
const Format = 1

// CheckFormat judges the "format = 1" that such a file may begin with; nil is none.
func CheckFormat(v any) error {
	if n, ok := v.(int64); v != nil && (!ok || n < 1 || n > Format) {
		return fmt.Errorf("the file has format %v, but this version supports only up to %d: upgrade to the version that it was written for", v, Format)
	}
	return nil
}

func tomlError(err error) string {
	if p, ok := errors.AsType[toml.ParseError](err); ok {
		return fmt.Sprintf("line %d: %s", p.Position.Line, p.Message)
	}
	return err.Error()
}

// leaf applies one "name = value" of the file.
func (l *loader[C]) leaf(name string, v any, source string) {
	texts, err := textsOf(v)
	if err != nil {
		l.problem(name, err.Error(), source)
		return
	}
	_, isArray := v.([]any)
	if l.Pairs != nil {
		if pair, ok := strings.CutPrefix(name, l.Pairs.Table+"."); ok {
			if first, twice := l.sources[l.Pairs.Table+"."+l.Pairs.key(pair)]; twice {
				l.problem(name, "is already set under its other name at "+first+": remove one of the two", source)
			}
			if isArray {
				texts = []string{textlist.Join(texts)}
			}
			l.pair(pair, texts[0], source)
			return
		}
	}
	for i := range l.Keys {
		if k := &l.Keys[i]; k.Name == name && !k.FlagOnly {
			texts, _ = k.entries(v) // textsOf has accepted it
			l.set(k, texts, source)
			return
		}
	}
	l.problem("", fmt.Sprintf("there is no key %q%s", name, l.didYouMean(name)), source)
}

func (l *loader[C]) didYouMean(name string) string {
	var names []string
	for _, k := range l.Keys {
		if k.FlagOnly {
			continue
		}
		names = append(names, k.Name)
		if strings.HasPrefix(k.Name, name+".") { // auth = "jwt" for auth.mode
			return "; did you mean " + k.Name + "?"
		}
	}
	if near := knob.Closest(name, names); near != "" {
		return "; did you mean " + near + "?"
	}
	return "; " + l.hint() + " lists them all"
}

// flatten turns nested tables into dotted names.
func flatten(into map[string]any, prefix string, tree map[string]any) {
	for k, v := range tree {
		if sub, ok := v.(map[string]any); ok {
			flatten(into, prefix+k+".", sub)
			continue
		}
		into[prefix+k] = v
	}
}

// textsOf returns the texts of a value, or an error if it has the wrong type or is too long.
func textsOf(v any) ([]string, error) {
	texts, err := asTexts(v)
	if err != nil {
		return nil, err
	}
	if err := textlist.CheckLength(texts...); err != nil {
		return nil, err
	}
	return texts, nil
}

func asTexts(v any) ([]string, error) {
	switch v := v.(type) {
	case string:
		return []string{clean(v)}, nil
	case int64, bool:
		return []string{fmt.Sprint(v)}, nil
	case []any:
		texts := []string{}
		for _, item := range v {
			s, ok := item.(string)
			if !ok {
				return nil, fmt.Errorf("expected a list of strings, not %v", item)
			}
			texts = append(texts, clean(s))
		}
		return texts, nil
	}
	return nil, fmt.Errorf("a value of type %T is not allowed here", v)
}

// AsWritten returns a value, but a number with a fraction as the text that the file has where that matters: what
// reads the value refuses 10.000, of which TOML only leaves 10.
func AsWritten(data []byte, name string, value any) any {
	number, ok := value.(float64)
	if !ok {
		return value
	}
	last := name[strings.LastIndexByte(name, '.')+1:]
	form := regexp.MustCompile(`\b` + regexp.QuoteMeta(last) + `["']?[ \t]*=[ \t]*([-+]?[0-9]+\.[0-9]{3})(?:[^0-9_eE]|$)`)
	for _, m := range form.FindAllSubmatch(data, -1) {
		if v, err := strconv.ParseFloat(string(m[1]), 64); err == nil && v == number {
			return string(m[1])
		}
	}
	return fmt.Sprint(number)
}
