package configitem

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/pushfleet/pushfleet/internal/security/redact"
	"github.com/pushfleet/pushfleet/internal/text/tomltext"
)

// BackEnd is the document of the item Webhook, and an application's table in the item Apps.
type BackEnd struct {
	URL     string            `toml:"url"`
	Secrets []string          `toml:"secrets"` // each signs, so that a back end can change to another
	Headers map[string]string `toml:"headers"`
}

// ParseWebhook reads the document of the item Webhook.
func ParseWebhook(content []byte) (b BackEnd, err error) {
	err = decodeTOML(content, &b)
	return b, err
}

// ParseApps reads the document of the item Apps.
func ParseApps(content []byte) (byName map[string]BackEnd, err error) {
	err = decodeTOML(content, &byName)
	return byName, err
}

// TableNames returns the sorted names at the top of a TOML document.
func TableNames(content []byte) ([]string, error) {
	var table map[string]any
	err := decodeTOML(content, &table)
	return slices.Sorted(maps.Keys(table)), err
}

// decodeTOML replaces the library's errors, which may quote a secret.
func decodeTOML(content []byte, into any) error {
	meta, err := tomltext.Decode(content, into)
	if errors.Is(err, tomltext.ErrLimit) {
		return err
	}
	if syntax, ok := errors.AsType[toml.ParseError](err); ok {
		return fmt.Errorf("line %d is not valid TOML: write NAME = \"TEXT\", NAME = [\"TEXT\"] or [APPLICATION]", syntax.Position.Line)
	}
	if err != nil {
		return errors.New("a field has the wrong type: secrets must be a list of strings, headers must be a table of strings, the other fields must be strings, and each application must be a table")
	}
	if _, generic := into.(*map[string]any); !generic && len(meta.Undecoded()) > 0 {
		return fmt.Errorf("unknown field %.80q: check its spelling, or upgrade the node", meta.Undecoded()[0].String())
	}
	return nil
}

// describeTOML masks all texts but those of the public fields.
func (i Item) describeTOML(content []byte) ([]Line, error) {
	var table map[string]any
	err := decodeTOML(content, &table)
	return i.describeTable(nil, table), err
}

func (i Item) describeTable(parent []string, table map[string]any) (lines []Line) {
	for _, name := range slices.Sorted(maps.Keys(table)) {
		path, shown := append(slices.Clone(parent), name), redact.Mask
		switch v := table[name].(type) {
		case map[string]any:
			lines = append(append(lines, Line{Text: "[" + strings.Join(path, ".") + "]"}), i.describeTable(path, v)...)
			continue
		case []any:
			shown = fmt.Sprint(slices.Repeat([]string{redact.Mask}, len(v)))
		}
		if i.IsPublic(path) {
			shown = redact.Text(fmt.Sprint(table[name]))
		}
		lines = append(lines, Line{strings.Join(path, ".") + " = " + shown, fmt.Sprintf("%#v", table[name])})
	}
	return lines
}
