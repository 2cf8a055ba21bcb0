// Package grouppolicy decides what applies to a group: who may read it, whether it has a history and a member list,
// and how long its messages and its last value are kept.
//
// The most specific entry of the configuration item groups applies. The knobs and the start setting presence.groups
// supply the fields that this entry omits.
package grouppolicy

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/BurntSushi/toml"

	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/pushfleet/pushfleet/internal/text/tomltext"
)

// Limits of a table. Those of messages and ages equal the ranges of inbox.messages_max and inbox.age_max.
const (
	entriesMax     = 256
	limitsBytesMax = 8 << 10
	messagesMax    = 100_000
	ageMin         = time.Minute
	// AgeMax is the longest time for which a message can be kept.
	AgeMax = 365 * 24 * time.Hour
)

// Entry is the table of one pattern. A field that the document omits is nil or zero.
type Entry struct {
	Pattern                   string
	History, Presence, Public *bool
	MessagesMax               int64
	AgeMax                    time.Duration
	RetainStored              bool
}

// Table has the most specific pattern first. Nobody may change it.
type Table []Entry

// Fields returns the keys of an entry in the document.
func Fields() []string {
	return []string{"history", "presence", "public", "messages_max", "age_max", "retain"}
}

// Parse reads the document of the item groups.
func Parse(content []byte) (Table, error) {
	var document map[string]any
	_, err := tomltext.Decode(content, &document)
	if syntax, ok := errors.AsType[toml.ParseError](err); ok {
		return nil, fmt.Errorf(`line %d is not valid TOML, or repeats a key: write a pattern in quotes, as in ["room:*"], and then lines such as history = true`, syntax.Position.Line)
	}
	if err != nil {
		return nil, err
	}
	if len(document) > entriesMax {
		return nil, fmt.Errorf("the document has %d patterns, and the limit is %d: cover several groups with a *", len(document), entriesMax)
	}
	var table Table
	for _, pattern := range slices.SortedFunc(maps.Keys(document), compareSpecificity) {
		entry, err := parseEntry(pattern, document[pattern])
		if err != nil {
			return nil, fmt.Errorf("[%.80q]: %w", pattern, err)
		}
		table = append(table, entry)
	}
	if len(table.Limits()) > limitsBytesMax {
		return nil, fmt.Errorf("the patterns and their limits take more than %d bytes: cover several groups with a *", limitsBytesMax)
	}
	return table, nil
}

func parseEntry(pattern string, value any) (Entry, error) {
	e := Entry{Pattern: pattern}
	fields, isTable := value.(map[string]any)
	if !isTable {
		return e, errors.New(`this must be a table: put each field below a pattern, such as ["room:*"]`)
	}
	if err := checkPattern(pattern); err != nil {
		return e, err
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if err := e.set(name, fields[name]); err != nil {
			return e, err
		}
	}
	return e, nil
}

func (e *Entry) set(name string, value any) error {
	if flag := map[string]**bool{"history": &e.History, "presence": &e.Presence, "public": &e.Public}[name]; flag != nil {
		on, ok := value.(bool)
		if !ok {
			return fmt.Errorf("%s must be true or false, without quotes", name)
		}
		*flag = &on
		return nil
	}
	text, _ := value.(string)
	switch name {
	case "messages_max":
		e.MessagesMax, _ = value.(int64)
		if e.MessagesMax < 1 || e.MessagesMax > messagesMax {
			return fmt.Errorf("messages_max must be a whole number from 1 to %d, without quotes", messagesMax)
		}
	case "age_max":
		age, err := quantity.Duration(text)
		if err != nil || age < ageMin || age > AgeMax {
			return errors.New(`age_max must be a duration from "1m" to "365d", in quotes`)
		}
		e.AgeMax = age.Truncate(time.Second)
	case "retain":
		if text != "stored" && text != "memory" {
			return errors.New(`retain must be "stored" or "memory"`)
		}
		e.RetainStored = text == "stored"
	default:
		return fmt.Errorf("unknown field %.40q: use %s, and put a pattern with dots in quotes", name, strings.Join(Fields(), ", "))
	}
	return nil
}

// Find returns the entry that applies to a group, which is zero if there is none. The group "" is everybody, and has none.
func (t Table) Find(group string) Entry {
	for i := range t {
		if group != "" && matches(t[i].Pattern, group) {
			return t[i]
		}
	}
	return Entry{}
}

// StoresLastValues reports whether any entry has retain = "stored".
func (t Table) StoresLastValues() bool {
	return slices.ContainsFunc(t, func(e Entry) bool { return e.RetainStored })
}

// LongestAge returns the highest age_max, or 0.
func (t Table) LongestAge() (longest time.Duration) {
	for i := range t {
		longest = max(longest, t[i].AgeMax)
	}
	return longest
}
