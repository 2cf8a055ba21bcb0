package knob

import (
	"fmt"
	"strings"
)

// Code classes an Error for programs; it is one stable word.
type Code string

// The codes.
const (
	CodeUnknown  Code = "unknown_knob" // no knob of that name
	CodeSyntax   Code = "syntax"       // the text is not a value of the type
	CodeRange    Code = "range"        // outside the declared range
	CodeRule     Code = "rule"         // breaks a rule over several knobs
	CodeRevision Code = "revision"     // the registry has moved on
)

// Error says why a value was refused, in a sentence for the operator.
type Error struct {
	Code    Code
	Knob    string // empty when several or none is to blame
	Message string
}

func (e *Error) Error() string { return e.Message }

func unknownName(name string, names []string) *Error {
	msg := fmt.Sprintf("there is no knob %q", name)
	if near := Closest(name, names); near != "" {
		msg += fmt.Sprintf("; did you mean %s?", near)
	} else {
		msg += "; see pushctl knob list"
	}
	return &Error{CodeUnknown, name, msg}
}

func staleRevision(want, have uint64) *Error {
	return &Error{CodeRevision, "", fmt.Sprintf(
		"the knobs are at revision %d, not %d: review the changes and retry with the new revision", have, want)}
}

func brokenRule(sentence string, edits []edit) *Error {
	var to []string
	for _, e := range edits {
		to = append(to, e.k.spec.Name+"="+e.text())
	}
	return &Error{CodeRule, "", fmt.Sprintf("%s: %s", strings.Join(to, " "), sentence)}
}

// refuse makes the error of a text that is no value of the knob, or of a value
// out of range: it always names the knob, the text and what is allowed.
func (k *declared) refuse(code Code, text, reason string) *Error {
	return &Error{code, k.spec.Name, fmt.Sprintf("%s: %.1024q %s; allowed: %s", k.spec.Name, text, reason, k.rangeText())}
}

// rangeText prints what is allowed: "16 to 65536 messages", "on or off".
func (k *declared) rangeText() string {
	if k.values != nil {
		return orList(k.values)
	}
	s := k.format(k.min) + " to " + k.format(k.max)
	if k.spec.Unit != "" && !k.carriesUnit() {
		s += " " + k.spec.Unit
	}
	return s
}

func orList(words []string) string {
	if len(words) < 2 {
		return strings.Join(words, "")
	}
	last := len(words) - 1
	return strings.Join(words[:last], ", ") + " or " + words[last]
}

// Closest returns the word among words that the writer of s probably meant, or
// "". A word counts as near when at most a third of its letters are wrong, or
// when it is the only one that contains s. Used for every did-you-mean.
func Closest(s string, words []string) string {
	if len(s) == 0 || len(s) > 100 { // nobody mistypes that; keep it cheap
		return ""
	}
	s = strings.ToLower(s)
	best, least := "", len(s)/3+1
	for _, w := range words {
		if d := distance(s, strings.ToLower(w)); d < least || d == least && best != "" && w < best {
			best, least = w, d
		}
	}
	if best != "" || len(s) < 3 {
		return best
	}
	for _, w := range words {
		if strings.Contains(strings.ToLower(w), s) {
			if best != "" {
				return ""
			}
			best = w
		}
	}
	return best
}

// distance counts the letters to insert, delete, replace or swap with their
// neighbour to turn a into b (optimal string alignment).
func distance(a, b string) int {
	before, last, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range last {
		last[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			row[j] = min(last[j]+1, row[j-1]+1, last[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], before[j-2]+1)
			}
		}
		before, last, row = last, row, before
	}
	return last[len(b)]
}
