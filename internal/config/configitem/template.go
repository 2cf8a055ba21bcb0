package configitem

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/pushfleet/pushfleet/internal/security/redact"
)

// Hidden stands in a template for a secret that the keepers have. In a list, it stands for all entries.
const Hidden = "<the secret that the keepers have>"

// Template returns a stored document without its secrets: TOML for a FormTable, the entries of a FormList, and
// otherwise Hidden. It returns "" for nil.
func (i Item) Template(content []byte) (string, error) {
	switch {
	case content == nil:
		return "", nil
	case i.Form == FormList, i.Name == Settings:
		lines, err := Describe(i.Name, content)
		return strings.Join(Texts(lines), "\n") + "\n", err
	case i.Form != FormTable:
		return Hidden, nil
	}
	table, err := i.table(content)
	return string(TableText(i.hide(nil, table).(map[string]any))), err
}

// TableText returns the document or template of a FormTable. It is never empty.
func TableText(table map[string]any) []byte {
	if len(table) == 0 {
		return []byte("# no entries\n")
	}
	text, _ := toml.Marshal(table) // TOML can encode what it has decoded
	return text
}

// table reads a stored FormTable in the form of its template.
func (i Item) table(content []byte) (table map[string]any, err error) {
	if content, err = Decode(i.Name, content); err != nil {
		return nil, err
	}
	if i.Name == ACME && len(content) > 0 {
		domains, _ := ParseACME(content) // Describe reports an invalid document
		content = domains.byName()
	}
	table = map[string]any{}
	err = decodeTOML(content, &table)
	return table, err
}

func (i Item) hide(path []string, value any) any {
	if table, ok := value.(map[string]any); ok {
		for name := range table {
			table[name] = i.hide(append(path, name), table[name])
		}
		return table
	}
	list, isList := value.([]any)
	switch text := fmt.Sprint(value); {
	case i.IsPublic(path) && redact.Text(text) == text, text == "", isList && len(list) == 0:
		return value
	case isList:
		return []any{Hidden}
	}
	return Hidden
}

var errNothingHidden = errors.New("the fleet has no such secret to keep: provide it")

// Complete returns the document for a template, in which the secrets of the stored document old replace Hidden. same
// reports whether old says the same, however it is written. An empty template gives nil.
func (i Item) Complete(template, old []byte) (content []byte, same bool, err error) {
	switch {
	case len(template) == 0:
		return nil, old == nil, nil
	case string(template) == Hidden && old == nil:
		return nil, false, fmt.Errorf("%s: %w", i.Name, errNothingHidden)
	case string(template) == Hidden:
		return old, true, nil
	case i.Form == FormTable:
		return i.completeTable(template, old)
	}
	if content, err = Check(i.Name, template); err != nil {
		return nil, false, err
	}
	before, _ := Describe(i.Name, old) // nil has no lines
	after, _ := Describe(i.Name, content)
	return content, slices.EqualFunc(before, after, func(a, b Line) bool {
		return a.Text == b.Text && strings.TrimSpace(a.hidden) == strings.TrimSpace(b.hidden)
	}), nil
}

func (i Item) completeTable(template, old []byte) (content []byte, same bool, err error) {
	table := map[string]any{}
	before, err := i.table(old)
	if err == nil {
		err = decodeTOML(template, &table)
	}
	if err == nil {
		_, err = reveal(table, before)
	}
	content = TableText(table)
	if err == nil && i.Name == ACME {
		var domains Domains
		domains, err = domainsByName(content)
		content = domains.TOML()
	}
	if err != nil {
		return nil, false, fmt.Errorf("%s: %w", i.Name, err)
	}
	after, err := i.table(content)
	return content, old != nil && reflect.DeepEqual(before, after), err
}

// reveal replaces Hidden by what old has at the same place. It changes tables in place.
func reveal(value, old any) (_ any, err error) {
	switch value := value.(type) {
	case map[string]any:
		before, _ := old.(map[string]any)
		for name := range value {
			if value[name], err = reveal(value[name], before[name]); err != nil {
				return nil, err
			}
		}
	case []any:
		at := slices.Index(value, any(Hidden))
		before, isList := old.([]any)
		if at < 0 {
			break
		}
		if !isList {
			return nil, errNothingHidden
		}
		others := slices.DeleteFunc(slices.Clone(value), func(v any) bool { return v == Hidden })
		kept := slices.DeleteFunc(slices.Clone(before), func(v any) bool {
			return slices.ContainsFunc(others, func(other any) bool { return reflect.DeepEqual(v, other) })
		})
		return slices.Insert(others, at, kept...), nil
	case string:
		if value == Hidden && old == nil {
			return nil, errNothingHidden
		}
		if value == Hidden {
			return old, nil
		}
	}
	return value, nil
}
