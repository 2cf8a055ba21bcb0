// Package textlist reads the lists that people write in flags, variables, files and knobs.
//
// A list is a JSON array of strings, whose entries are never split, or entries with separators between them.
package textlist

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// Split returns the entries of a list whose separators are commas and white space. It accepts every text, because
// a stored list must keep working. Use Check for a new list.
func Split(text string) []string {
	if entries, ok := Array(text); ok {
		return entries
	}
	return strings.FieldsFunc(text, isSeparator)
}

// Words splits each entry of a list at its commas and white space.
func Words(entries []string) []string {
	return strings.FieldsFunc(strings.Join(entries, ","), isSeparator)
}

// SplitAtCommas is Split for sources in which a blank has always been part of an entry, such as a TOML string.
func SplitAtCommas(text string) []string {
	if entries, ok := Array(text); ok {
		return entries
	}
	var entries []string
	for entry := range strings.SplitSeq(text, ",") {
		if entry = strings.TrimSpace(entry); entry != "" {
			entries = append(entries, entry)
		}
	}
	return entries
}

// Array returns the entries of a JSON array of strings, except empty entries. ok is false for every other text.
func Array(text string) (entries []string, ok bool) {
	if !strings.HasPrefix(strings.TrimSpace(text), "[") || json.Unmarshal([]byte(text), &entries) != nil {
		return nil, false
	}
	return slices.DeleteFunc(entries, isEmpty), true
}

// Join returns a text from which Split reads the same entries, except empty entries. The text is a JSON array only
// if commas cannot express the list. Such an array escapes the separators within its entries.
func Join(entries []string) string {
	entries = slices.DeleteFunc(slices.Clone(entries), isEmpty)
	plain := strings.Join(entries, ",")
	if plain != "" && slices.Equal(Split(plain), entries) && !misplacedQuote.MatchString(plain) {
		return plain
	}
	for i, entry := range entries {
		entries[i] = quote(entry)
	}
	return "[" + strings.Join(entries, ",") + "]"
}

func quote(entry string) string {
	var b strings.Builder
	for _, c := range entry {
		if isSeparator(c) || unicode.IsControl(c) || c == '"' || c == '\\' {
			fmt.Fprintf(&b, `\u%04x`, c)
		} else {
			b.WriteRune(c)
		}
	}
	return `"` + b.String() + `"`
}

func isSeparator(c rune) bool { return c == ',' || unicode.IsSpace(c) }

func isEmpty(entry string) bool { return entry == "" }
