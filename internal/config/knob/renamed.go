package knob

import (
	"regexp"
	"slices"
	"strings"
)

// renamed lists the knobs that got a new name after a release.
//
// The released name remains the knob's identity: it is declared, stored, sent between
// processes and written to JSON, so programs of different versions agree on it. The
// current name is translated wherever a user can type a name, and shown in tables.
func renamed() []rename {
	return []rename{
		{released: "inbox.items_max", current: "loop.queue_items_max"},
		{released: "publish.inbox_wait", current: "publish.queue_wait"},
	}
}

type rename struct{ released, current string }

// ReleasedName returns the name under which a knob is declared, given either of its names.
func ReleasedName(name string) string {
	for _, r := range renamed() {
		if r.current == name {
			return r.released
		}
	}
	return name
}

// ReleasedNames returns the ReleasedName of each name.
func ReleasedNames(names []string) []string {
	out := slices.Clone(names)
	for i := range out {
		out[i] = ReleasedName(out[i])
	}
	return out
}

// CurrentName returns the name to show for a knob, given either of its names.
func CurrentName(name string) string {
	for _, r := range renamed() {
		if r.released == name {
			return r.current
		}
	}
	return name
}

// CurrentNamesIn replaces the released names of renamed knobs in a text. It leaves longer names alone.
func CurrentNamesIn(text string) string {
	if !slices.ContainsFunc(renamed(), func(r rename) bool { return strings.Contains(text, r.released) }) {
		return text
	}
	return regexp.MustCompile(`\w+(\.\w+)+`).ReplaceAllStringFunc(text, CurrentName)
}

// WithCurrentNames returns the released names and, for renamed knobs, their current names.
func WithCurrentNames(released []string) []string {
	out := slices.Clone(released)
	for _, r := range renamed() {
		if slices.Contains(released, r.released) {
			out = append(out, r.current)
		}
	}
	return out
}

// BothNames identifies a knob in an error, where the user may have typed either name.
func BothNames(released string) string {
	if current := CurrentName(released); current != released {
		return current + " (" + released + ")"
	}
	return released
}

// NameContains reports whether either name of a knob contains word.
func NameContains(released, word string) bool {
	return strings.Contains(released, word) || strings.Contains(CurrentName(released), word)
}
