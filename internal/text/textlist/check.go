package textlist

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/pushfleet/pushfleet/internal/text/netlist"
)

const (
	// mark matches a punctuation mark other than the comma and the wildcard *.
	mark = `(?:[^\PP,*]|[$+<=>^|~])`
	// punctuation matches a word that consists only of punctuation, such as ; or -- or /*.
	punctuation = `\**` + mark + `(?:\*|` + mark + `)*`
	hashName    = `#[\pL\pN][^\s,]*`
	blanks      = `[\t\p{Zs}]+`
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
	// hashNames matches names such as #general that end a list, or follow each other. Even if they are meant as a
	// comment, they admit nothing but themselves.
	hashNames = regexp.MustCompile(`(?:\s+` + hashName + `)+\s*$|(?:^|,)\s*` + hashName + `(?:\s+` + hashName + `)+`)
	// brokenName matches a name or a prefix that a blank has cut in two, such as "news: *", "shop: news" or "staff\ party".
	brokenName = regexp.MustCompile(`[^\s,]+` + blanks + `[:./_-]?\*+(?:[\s,]|$)` +
		`|(?:^|[\s,])\*+` + blanks + `[^\s,]+` +
		`|[^\s,]*(?:[^\s,:]:|\\)` + blanks + `[^\s,]+`)
	// misplacedQuote matches the remains of an array that is not JSON, such as ['a', 'b'], [a, b] or "a b", c.
	misplacedQuote = regexp.MustCompile(`(?:^|[\s,])\[?["']|"\]?(?:[\s,]|$)|^\s*\[[^\]]*[\s,]`)
	// patternAndMore matches a prefix that is followed by another word.
	patternAndMore = regexp.MustCompile(`\*\s+[^\s,]`)
	// storedMistake matches the remains of a comment or of "news: *" after commas have replaced the blanks.
	storedMistake = regexp.MustCompile(`(?:^|,)` + punctuation + `,|:,\*(?:,|$)`)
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

// SeemsMisread reports whether a stored list seems to have entries that nobody meant, as in "news,#,not,staff" or
// "news:,*". Earlier releases accepted such lists, and stored commas in place of their blanks.
func SeemsMisread(list string) bool { return storedMistake.MatchString(list) }

// BytesMax limits the value of a setting, because the other checks take half a second for each megabyte.
const BytesMax = 1 << 20

// CheckLength refuses a value whose parts exceed BytesMax together. The error is a predicate whose subject is the value.
func CheckLength(parts ...string) error {
	size := 0
	for _, part := range parts {
		size += len(part)
	}
	if size > BytesMax {
		return fmt.Errorf("has %d bytes, but a value may have at most 1 MiB: shorten it", size)
	}
	return nil
}

// CommaWarning returns a warning if an array has an entry that releases up to 0.5.0 split at its commas, or "".
// Networks are still split.
func CommaWarning(name, list string) string {
	entries, _ := Array(list)
	for _, entry := range entries {
		first, _, hasComma := strings.Cut(entry, ",")
		_, notNetwork := netlist.ParseNetwork(strings.TrimSpace(first))
		if hasComma && notNetwork != nil {
			return fmt.Sprintf("%s: %.200q is one entry, although it contains a comma; if you mean several, quote each of them separately", name, entry)
		}
	}
	return ""
}

// Check returns an error if Split would find entries that the writer of a new list may not have meant. The error is a
// predicate whose subject is the list.
func Check(list string) error {
	if err := CheckLength(list); err != nil {
		return err
	}
	if _, isArray := Array(list); !isArray {
		if err := checkWords(list); err != nil {
			return err
		}
	}
	entries := Words(Split(list))
	for _, entry := range entries {
		if err := netlist.CheckMapped(entry); err != nil {
			return fmt.Errorf("contains %q, which %w", entry, err)
		}
	}
	return netlist.CheckNetmasks(entries)
}

// CheckAtCommas is Check for SplitAtCommas.
func CheckAtCommas(list string) error {
	if _, isArray := Array(list); isArray {
		return Check(list)
	}
	if patternAndMore.MatchString(list) {
		return errors.New("has a blank after a *: separate the entries with commas")
	}
	return Check(strings.Join(Split(list), ","))
}

func checkWords(list string) error {
	separated := hashNames.ReplaceAllStringFunc(list, func(names string) string { return "," + strings.Join(Split(names), ",") })
	if comment := FindComment(separated); comment != "" {
		return fmt.Errorf("contains the comment %.200q: remove it, or separate the entries with commas if they are names", comment)
	}
	if misplacedQuote.MatchString(list) {
		return errors.New(`has quotes or brackets, but is not a JSON array of strings: write a,b or ["a","b"]`)
	}
	if name := brokenName.FindString(list); name != "" {
		return fmt.Errorf("has a blank in %.200q: remove the blank, or write a comma if these are two entries", strings.Trim(name, ", "))
	}
	return nil
}
