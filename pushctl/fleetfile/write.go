package fleetfile

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
)

// Text returns the file of a State, in a stable order and with one value on each line. It has no table for a scope
// without values, except for the fleet.
func (f File) Text() string {
	var b strings.Builder
	b.WriteString("[fleet]\n")
	for _, scope := range f.Scopes() {
		if scope != keeperapi.Fleet {
			fmt.Fprintf(&b, "\n[%s]\n", Key(string(scope)))
		}
		names := sorted(f[scope])
		var tables strings.Builder
		for _, name := range names {
			item, _ := configitem.OfKnob(name)
			secret := secretsOf(scope, item)
			switch t, isTable := f[scope][name].Value.(table); {
			case scope == keeperapi.Fleet && name == domainsKnob:
			case isTable:
				writeTables(&tables, Key(string(scope))+"."+name, t, item.Named, secret)
			default:
				fmt.Fprintf(&b, "%s = %s\n", KnobKey(name, names), literal(f[scope][name].Value, secret))
			}
		}
		b.WriteString(tables.String())
	}
	if t, ok := f[keeperapi.Fleet][domainsKnob].Value.(table); ok {
		writeTables(&b, domains, t, true, "secrets/"+domains)
	}
	for _, name := range sorted(f[tokens]) {
		writeTables(&b, string(tokens)+"."+Key(name), f[tokens][name].Value.(table), false, "")
	}
	return b.String()
}

var unsafeInPath = regexp.MustCompile(`[^A-Za-z0-9._=-]`)

// secretsOf returns the file that an export names for an item. The names of its fields are appended to it.
func secretsOf(scope keeperapi.Scope, item configitem.Item) string {
	if scope == keeperapi.Fleet {
		return "secrets/" + item.Name
	}
	return below("secrets/"+unsafeInPath.ReplaceAllString(string(scope), "_"), item.Name)
}

func below(file, key string) string { return file + "." + unsafeInPath.ReplaceAllString(key, "_") }

func writeTables(b *strings.Builder, header string, t table, named bool, secret string) {
	if !named || len(t) == 0 {
		fmt.Fprintf(b, "\n[%s]\n", header)
		writeFields(b, "", t, secret)
		return
	}
	for _, name := range sorted(t) {
		entry, _ := t[name].(table)
		writeTables(b, header+"."+Key(name), entry, false, below(secret, name))
	}
}

func writeFields(b *strings.Builder, prefix string, t table, secret string) {
	for _, key := range sorted(t) {
		if inner, ok := t[key].(table); ok && len(inner) > 0 {
			writeFields(b, prefix+Key(key)+".", inner, below(secret, key))
			continue
		}
		fmt.Fprintf(b, "%s%s = %s\n", prefix, Key(key), literal(t[key], below(secret, key)))
	}
}

// Literal returns a value as the file has it.
func (e Entry) Literal() string { return literal(e.Value, "") }

// literal writes a value. secret is the file for a hidden one.
func literal(value any, secret string) string {
	var parts []string
	switch v := value.(type) {
	case omit:
		return "{ omit = true }"
	case knobText: // a whole number needs no quotes
		if n, err := strconv.ParseInt(string(v), 10, 64); err == nil && strconv.FormatInt(n, 10) == string(v) {
			return string(v)
		}
	case string:
		if v == configitem.Hidden {
			return fmt.Sprintf(`{ file = %q, if_missing = "keep" }`, secret)
		}
	case []table:
		list := []any{}
		for _, t := range v {
			list = append(list, t)
		}
		return literal(list, secret)
	case []any:
		for _, entry := range v {
			parts = append(parts, literal(entry, secret))
		}
		if len(parts) > 1 {
			return "[\n  " + strings.Join(parts, ",\n  ") + ",\n]"
		}
		return "[" + strings.Join(parts, "") + "]"
	case table:
		for _, key := range sorted(v) {
			parts = append(parts, " "+Key(key)+" = "+literal(v[key], below(secret, key)))
		}
		return "{" + strings.Join(parts, ",") + " }"
	}
	line, _ := toml.Marshal(table{"v": value}) // TOML can encode what it has decoded
	return strings.TrimSuffix(strings.TrimPrefix(string(line), "v = "), "\n")
}

var bareKey = regexp.MustCompile(`^[A-Za-z0-9_-]+$`)

// Key returns one part of a key, in quotes if it needs them.
func Key(name string) string {
	if bareKey.MatchString(name) {
		return name
	}
	return literal(name, "")
}

// KnobKey writes a.b without quotes, unless another name is a or a.b.c: then one would be a table and a value at once.
func KnobKey(name string, all []string) string {
	for _, other := range all {
		if strings.HasPrefix(other, name+".") || strings.HasPrefix(name, other+".") {
			return literal(name, "")
		}
	}
	for part := range strings.SplitSeq(name, ".") {
		if !bareKey.MatchString(part) {
			return literal(name, "")
		}
	}
	return name
}
