package knob

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

var (
	// commentForm matches from the start of a comment to the end of the text.
	commentForm = regexp.MustCompile(`(?s)` +
		`(?:^|,)\s*((?:#+|//+)\s*(?:,.*)?$)` + // a marker that is a whole entry
		`|[^\s,]\s+((?:#|//).*)` + // a marker after a blank, with no comma before it
		`|(?:^|[^:/])((?:#|//)[^\s,]*\s+[^\s,].*)` + // a marker whose word is followed by another, with no comma between
		`|[:/](#[^\s,]*\s+[^\s,].*)`) // the same after : or /, where // belongs to a URL
	spacedEquals = regexp.MustCompile(`\s+=`)
)

// FindComment returns the part of a list that looks like a comment, or "". A # or // belongs to a name if commas
// separate that name from its neighbours, as in "#a, #b". The marker need not begin a word, because systemd turns
// VARIABLE="a" # b into "a# b".
func FindComment(list string) string {
	m := commentForm.FindStringSubmatch(list)
	if m == nil {
		return ""
	}
	return strings.Join(m[1:], "")
}

// CheckComment returns an error if a list contains a comment. The error is a predicate whose subject is the list.
func CheckComment(list string) error {
	comment := FindComment(list)
	if comment == "" {
		return nil
	}
	return fmt.Errorf("contains the comment %.200q: remove it, or separate the entries with commas if they are names", comment)
}

// CheckNewValue refuses a text that contains a comment, or an assignment to one of the known knobs. It is for new
// values only, because a stored value must keep working.
func CheckNewValue(knob, text string, known []string) error {
	invalid := func(reason string) error {
		return &Error{CodeSyntax, knob, fmt.Sprintf("%s: %.200q %s", BothNames(knob), text, reason)}
	}
	if err := CheckComment(text); err != nil {
		return invalid(err.Error())
	}
	known = WithCurrentNames(known)
	for _, item := range listItems(spacedEquals.ReplaceAllString(text, "=")) {
		name, _, assigns := strings.Cut(item, "=")
		name = name[strings.LastIndexByte(name, ';')+1:]
		resembles := func(other string) bool { return distance(name, other) <= 2 }
		if assigns && slices.ContainsFunc(known, resembles) {
			return invalid("contains the knob " + name + ": set each knob separately, or separate knobs with semicolons in a variable")
		}
	}
	return nil
}
