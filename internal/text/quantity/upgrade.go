package quantity

import "strings"

// Upgrade respells a stored quantity that Parse refuses as ambiguous. Releases up to 0.4.0 accepted 2.500, and meant
// 2.5. Any other text is returned unchanged.
func Upgrade(text string) string {
	q, err := read(text, Any)
	if err != nil || q.ambiguity(term.isRound) == nil {
		return text
	}
	for i, t := range q.terms {
		if t.dotted {
			q.terms[i].number = strings.TrimSuffix(t.number, "00")
		}
	}
	return q.String()
}
