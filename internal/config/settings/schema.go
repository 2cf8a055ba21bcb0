package settings

import (
	"encoding/json"
	"strings"
)

// Schema is a JSON Schema, with which editors complete and check a TOML file.
type Schema map[string]any

// Table returns the schema of a table without keys.
func Table() Schema {
	return Schema{"type": "object", "properties": map[string]Schema{}, "additionalProperties": false}
}

// File returns the schema of a file that has only the key "format".
func File(title string) Schema {
	s := Table()
	s["$schema"], s["title"] = "http://json-schema.org/draft-07/schema#", title
	s.Add("format", Schema{"enum": []int{Format}, "description": "version of the file's format"})
	return s
}

// Add gives a Table a key, both in quotes and as nested tables.
func (s Schema) Add(name string, value Schema) {
	properties, isTable := s["properties"].(map[string]Schema)
	if !isTable { // a shorter name is a value itself
		return
	}
	properties[name] = value
	if first, rest, dotted := strings.Cut(name, "."); dotted {
		if properties[first] == nil {
			properties[first] = Table()
		}
		properties[first].Add(rest, value)
	}
}

// JSON returns the schema's text.
func (s Schema) JSON() []byte {
	text, _ := json.MarshalIndent(s, "", "  ") // texts, numbers and maps always encode
	return text
}

// Schema returns the schema of the key's value.
func (k *Key[C]) Schema() Schema {
	s := Schema{"type": "string", "description": k.Describe()}
	switch v := k.Value; {
	case v.toggle:
		s["type"] = "boolean"
	case v.whole:
		s["type"] = []string{"integer", "string"}
	case v.isList():
		s["type"], s["items"] = []string{"array", "string"}, Schema{"type": "string"}
	case v.words != nil:
		s["enum"] = v.words
	}
	if k.Default != "" {
		s["default"] = k.Value.Typed(new(Defaults([]Key[C]{*k}, nil)))
	}
	return s
}

// Schema returns the schema of the program's file.
func (p *Program[C]) Schema() Schema {
	s := File(p.about())
	for _, k := range p.Keys {
		if !k.FlagOnly {
			s.Add(k.Name, k.Schema())
		}
	}
	if p.Pairs != nil {
		s.Add(p.Pairs.Table, Schema{"type": "object", "description": "start values of " + p.Pairs.Table})
	}
	return s
}
