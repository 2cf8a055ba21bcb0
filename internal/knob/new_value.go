package knob

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/netlist"
)

const (
	// mark matches a punctuation mark other than the comma and the wildcard *.
	mark = `(?:[^\PP,*]|[$+<=>^|~])`
	// punctuation matches a word that consists only of punctuation, such as ; or -- or /*.
	punctuation = `\**` + mark + `(?:\*|` + mark + `)*`
)

var (
	// commentForm matches from the start of a comment to the end of the text.
	commentForm = regexp.MustCompile(`(?s)` +
		`(?:^|,)\s*((?:#+|//+)\s*(?:,.*)?$)` + // a marker that is a whole entry
		`|(?:^|[\s,])(` + punctuation + `\s+[^\s,].*)` + // punctuation that only blanks separate from the next word
		`|(;[^\s,]*\s+[^\s,=]+(?:[\s,].*)?$)` + // a ; whose word is followed by another, unless that is NAME=VALUE
		`|[^\s,]\s+((?:#|//|;).*)` + // a marker after a blank, with no comma before it
		`|(?:^|[^:/])((?:#|//)[^\s,]*\s+[^\s,].*)` + // a marker whose word is followed by another, with no comma between
		`|[:/](#[^\s,]*\s+[^\s,].*)`) // the same after : or /, where // belongs to a URL
	punctuationEntry = regexp.MustCompile(`(?:^|,)` + punctuation + `,`)
	spacedEquals     = regexp.MustCompile(`\s+=`)
)

// FindComment returns the part of a list that looks like a comment, or "". Punctuation belongs to a name if commas
// separate that name from its neighbours, as in "#a, #b". The markers #, // and ; need not be words of their own,
// because systemd turns VARIABLE="a" # b into "a# b".
func FindComment(list string) string {
	m := commentForm.FindStringSubmatch(list)
	if m == nil {
		return ""
	}
	return strings.Join(m[1:], "")
}

// HasStoredComment reports whether a stored list seems to contain the words of a comment, as in "news,#,not,staff".
// Releases up to 0.4.0 accepted comments, and stored commas in place of their blanks.
func HasStoredComment(list string) bool { return punctuationEntry.MatchString(list) }

// CheckNewList returns an error if a list contains a comment, or a network that would be misread. The error is a
// predicate whose subject is the list.
func CheckNewList(list string) error {
	if comment := FindComment(list); comment != "" {
		return fmt.Errorf("contains the comment %.200q: remove it, or separate the entries with commas if they are names", comment)
	}
	for _, item := range listItems(list) {
		if err := netlist.CheckMapped(item); err != nil {
			return fmt.Errorf("contains %q, which %w", item, err)
		}
	}
	return nil
}

// CheckNewValue refuses an assignment to one of the known knobs, and whatever CheckNewList refuses. It is for new
// values only, because a stored value must keep working.
func CheckNewValue(knob, text string, known []string) error {
	invalid := func(reason string) error {
		return &Error{CodeSyntax, knob, fmt.Sprintf("%s: %.200q %s", BothNames(knob), text, reason)}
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
	if err := CheckNewList(text); err != nil {
		return invalid(err.Error())
	}
	return nil
}
