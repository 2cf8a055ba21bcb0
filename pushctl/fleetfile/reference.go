package fleetfile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/text/netlist"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/internal/text/tomltext"
)

// reference names the file or the variable that has a value.
type reference struct {
	file, env string
	keep      bool // if it is missing, the fleet keeps the value that it has
	where     string
}

func referenceFields() []string { return []string{"file", "env", "if_missing"} }

func isReference(value any) bool {
	t, _ := value.(table)
	_, hasFile := t["file"].(string)
	_, hasEnv := t["env"].(string)
	return hasFile || hasEnv
}

func (p *parser) reference(path string, t table) (*reference, error) {
	r := &reference{keep: t["if_missing"] == "keep", where: p.where(path)}
	r.file, _ = t["file"].(string)
	r.env, _ = t["env"].(string)
	for _, field := range sorted(t) {
		if !slices.Contains(referenceFields(), field) {
			return nil, p.errorAt(path, "a reference has no key %.100q%s", field, suggest(field, referenceFields(), "use file or env"))
		}
	}
	switch {
	case (r.file == "") == (r.env == ""):
		return nil, p.errorAt(path, "a reference needs either a file or a variable: give one of file and env")
	case t["if_missing"] != nil && !r.keep:
		return nil, p.errorAt(path, `if_missing can only be "keep": correct or remove it`)
	}
	if r.file = strings.ReplaceAll(r.file, `\`, "/"); r.file != "" && !filepath.IsAbs(r.file) {
		r.file = filepath.Join(p.dir(), r.file)
	}
	return r, nil
}

func (r *reference) String() string {
	if r.env != "" {
		return "the variable " + r.env
	}
	return "the file " + r.file
}

// refersToPublic reports whether the value at a path of an item has a reference whose content the keepers would show.
func refersToPublic(item configitem.Item, path []string, value any) bool {
	switch v := value.(type) {
	case *reference:
		whole := len(path) == 0
		return item.Form == configitem.FormList || item.Form == configitem.FormTable && (whole || item.IsPublic(path))
	case []any:
		return slices.ContainsFunc(v, func(entry any) bool { return refersToPublic(item, path, entry) })
	case table:
		return slices.ContainsFunc(sorted(v), func(key string) bool { return refersToPublic(item, append(path, key), v[key]) })
	}
	return false
}

// read returns nil if the fleet keeps its value, and after a mistake. exists says whether the fleet has a value.
func (pl *planner) read(r *reference, exists bool) (content []byte) {
	var err error
	absent := "missing"
	switch {
	case pl.Getenv == nil:
		pl.Unread = true
		return nil
	case r.env != "":
		if content = []byte(pl.Getenv(r.env)); len(content) == 0 {
			err, absent = fs.ErrNotExist, "empty or not set"
		}
	default:
		content, err = textfile.ReadRaw(r.file)
	}
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case missing && r.keep && exists:
		pl.note("%s is %s, so the fleet keeps the value that it has", r, absent)
		return nil
	case missing && r.keep:
		err = fmt.Errorf("%s is %s, and the fleet has no value to keep: provide it", r, absent)
	case missing:
		err = fmt.Errorf("%s is %s: provide it", r, absent)
	case err == nil && len(bytes.TrimSpace(content)) == 0:
		err = fmt.Errorf("%s is empty: provide its content", r)
	}
	if err != nil {
		pl.mistakes.add(fmt.Errorf("%s: %w", r.where, err))
		return nil
	}
	return content
}

// document returns the template of an item that is no table. exists says whether the fleet has the item.
func (pl *planner) document(item configitem.Item, e Entry, exists bool) ([]byte, error) {
	parts, isList := e.Value.([]any)
	if !isList {
		parts = []any{e.Value}
	}
	var texts [][]byte
	unread := false
	for _, part := range parts {
		text, isText := part.(string)
		r, isReference := part.(*reference)
		switch {
		case isText && item.Form == configitem.FormList && isList:
			if _, err := netlist.Parse([]byte(text)); err != nil {
				_, err = netlist.ParseNetwork(text)
				pl.mistakes.add(fmt.Errorf("%s: %s: %.60q %w", e.Where, item.Knob(), text, err))
				unread = true
			}
			texts = append(texts, []byte(text))
			continue
		case !isReference, len(parts) > 1 && item.Form == configitem.FormSecret:
			return nil, fmt.Errorf(`%s: %s must be a reference: write { file = "PATH" } or { env = "NAME" }`, e.Where, item.Knob())
		}
		content := pl.read(r, exists && len(parts) == 1)
		if content == nil {
			unread = true
			continue
		}
		content, err := configitem.Decode(item.Name, content)
		if err == nil && item.Form == configitem.FormList { // its errors count the lines of this part
			_, err = netlist.Parse(content)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %s: %w", r.where, r, err)
		}
		texts = append(texts, content)
	}
	if unread {
		return []byte(configitem.Hidden), nil
	}
	document := bytes.Join(texts, []byte("\n"))
	if len(texts) == 0 { // an empty list removes the item
		return nil, nil
	}
	if _, err := configitem.Check(item.Name, document); err != nil { // so that a wrong file does not leave this machine
		return nil, fmt.Errorf("%s: %w", e.Where, err)
	}
	return document, nil
}

// tableOf returns the table of an item with its references resolved. have is the fleet's template.
func (pl *planner) tableOf(e Entry, have table) (table, error) {
	resolved, err := pl.resolve(e.Value, have)
	text, isText := resolved.(string) // the whole item is in another file
	switch {
	case err != nil:
		return nil, err
	case !isText:
		return resolved.(table), nil
	case text == configitem.Hidden:
		return merge(have, table{}).(table), nil
	}
	t := table{}
	if _, err := tomltext.Decode([]byte(text), &t); err != nil { // the error may quote a secret
		return nil, fmt.Errorf("%s: %s is not valid TOML", e.Where, e.Value)
	}
	return t, nil
}

// resolve replaces references by their texts. In a list, each line of a text is an entry.
func (pl *planner) resolve(value, have any) (_ any, err error) {
	switch v := value.(type) {
	case table:
		before, _ := have.(table)
		resolved := table{}
		for _, key := range sorted(v) {
			if resolved[key], err = pl.resolve(v[key], before[key]); err != nil {
				return nil, err
			}
		}
		return resolved, nil
	case []any:
		entries := []any{}
		for _, entry := range v {
			resolved, err := pl.resolve(entry, have)
			if _, isReference := entry.(*reference); !isReference || err != nil {
				if entries = append(entries, resolved); err != nil {
					return nil, err
				}
				continue
			}
			for line := range strings.Lines(resolved.(string)) {
				if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
					entries = append(entries, line)
				}
			}
		}
		return entries, nil
	case *reference:
		before, isTable := have.(table)
		content, err := textfile.Decode(pl.read(v, have != nil && (!isTable || before != nil)))
		if err != nil {
			return nil, fmt.Errorf("%s: %s %w", v.where, v, err)
		}
		return cmp.Or(strings.TrimSpace(string(content)), configitem.Hidden), nil
	}
	return value, nil
}
