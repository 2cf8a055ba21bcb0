package conns

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// topQuery is what the live view asks for.
type topQuery struct {
	pushdapi.TopQuery
	search string // the text that Where looks for, if Where was not typed as an expression
}

// comparison matches the operators of which every filter expression has one.
var comparison = regexp.MustCompile(`[<>]|[=!]=|\s(=|in|matches|contains|startsWith|endsWith)\s`)

// withFilter returns the query for the text that was typed after "/": an expression, or else a text to search for.
func (q topQuery) withFilter(text string) topQuery {
	text = strings.TrimSpace(text)
	q.Where, q.search = text, ""
	if text != "" && !comparison.MatchString(text) {
		q.search = text
		q.Where = fmt.Sprintf(`user + " " + conn matches %q`, "(?i)"+regexp.QuoteMeta(text))
	}
	return q
}

// typed is the reverse of withFilter.
func (q topQuery) typed() string {
	if q.search != "" {
		return q.search
	}
	return q.Where
}

// found reports whether one of the fields contains the search text, in any case.
func found(search string, fields ...string) bool {
	search = strings.ToLower(search)
	return slices.ContainsFunc(fields, func(field string) bool { return strings.Contains(strings.ToLower(field), search) })
}
