package textlist

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/text/netlist"
)

var (
	// unclearWord matches a word that is no name if a blank is beside it: mere punctuation, a word with the marker of a
	// comment or with an escape, and a prefix without its end.
	unclearWord = regexp.MustCompile(`^(?:[^\PP%]|[$+<=>^|~])+$|[#;\\]|(?:^|[^:/])//|[^:]:$`)
	// misplacedQuote matches the remains of an array that is not JSON, such as ['a', 'b'], [a, b] or "a b", c.
	misplacedQuote = regexp.MustCompile(`(?:^|[\s,])\[?["']|"\]?(?:[\s,]|$)|^\s*\[[^\]]*[\s,]`)
	// patternAndMore matches a prefix that is followed by another word.
	patternAndMore = regexp.MustCompile(`\*\s+[^\s,]`)
)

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

// checkWords lets blanks separate only plain names. Otherwise "news: *" or "news # not staff" would admit more than its
// writer has meant.
func checkWords(list string) error {
	if misplacedQuote.MatchString(list) {
		return errors.New(`has quotes or brackets, but is not a JSON array of strings: write a,b or ["a","b"]`)
	}
	for entry := range strings.SplitSeq(list, ",") {
		words := strings.Fields(entry)
		allTagged := !slices.ContainsFunc(words, func(word string) bool { return word[0] != '#' }) // as in "#general #random"
		isMarker := func(word string) bool { return word == "//" || strings.Trim(word, "#") == "" }
		if slices.ContainsFunc(words, isMarker) || len(words) > 1 && !allTagged && slices.ContainsFunc(words, unclearWord.MatchString) {
			return fmt.Errorf("has a comment or a stray blank in %.200q: remove it, or separate the entries with commas", strings.TrimSpace(entry))
		}
	}
	return nil
}
