package configitem

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/text/textlist"
)

// Values are the entries of a TOML document, by dotted key.
type Values map[string]any

// ParseValues reads any TOML document.
func ParseValues(content []byte) (Values, error) {
	var table map[string]any
	if err := decodeTOML(content, &table); err != nil {
		return nil, err
	}
	v := Values{}
	v.add("", table)
	return v, nil
}

func (v Values) add(prefix string, table map[string]any) {
	for name, value := range table {
		if inner, ok := value.(map[string]any); ok {
			v.add(prefix+name+".", inner)
		} else {
			v[prefix+name] = value
		}
	}
}

// List returns the texts of a value that is a text or a list.
func (v Values) List(key string) (texts []string) {
	switch value := v[key].(type) {
	case string:
		if strings.HasPrefix(key, "listen") { // as the node reads its addresses
			return textlist.SplitAtCommas(value)
		}
		return []string{value}
	case []string:
		return slices.Clone(value)
	case []any:
		for _, item := range value {
			texts = append(texts, fmt.Sprint(item))
		}
	}
	return texts
}

// TOML returns a line for each key, in order.
func (v Values) TOML() []byte {
	var out []byte
	for _, key := range slices.Sorted(maps.Keys(v)) {
		line, _ := toml.Marshal(map[string]any{"v": v[key]}) // TOML can encode what it has decoded
		out = append(out, key+strings.TrimPrefix(string(line), "v")...)
	}
	return out
}

// describeSettings hides nothing, so its lines are an equivalent document.
func describeSettings(content []byte) (lines []Line, err error) {
	values, err := ParseValues(content)
	if err != nil {
		return nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if !slices.Contains(nodeconfig.LiveKeys(), key) {
			return nil, fmt.Errorf("%.40q cannot be set for the whole fleet: use %s", key, strings.Join(nodeconfig.LiveKeys(), ", "))
		}
		if err := CheckSetting(values[key]); err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		lines = append(lines, Line{Text: strings.TrimSpace(string(Values{key: values[key]}.TOML()))})
	}
	return lines, nil
}

// CheckSetting returns an error unless the item Settings can store a value.
func CheckSetting(value any) error {
	isText := func(v any) bool {
		_, ok := v.(string)
		return ok
	}
	list, isList := value.([]any)
	if _, isBool := value.(bool); isBool || isText(value) || isList && !slices.ContainsFunc(list, func(v any) bool { return !isText(v) }) {
		return nil
	}
	return errors.New("the value has the wrong type: write a string, a list of strings, true or false")
}
