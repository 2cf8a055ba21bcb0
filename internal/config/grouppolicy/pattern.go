package grouppolicy

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// A pattern is a group's name, in which a * can stand for one whole part between colons, or at the end for any rest.

func checkPattern(pattern string) error {
	if !push.GoodName(pattern, push.GroupIDMax) {
		return errors.New("the pattern must have 1 to 255 bytes without control characters")
	}
	parts := strings.Split(strings.TrimSuffix(pattern, "*"), ":")
	for i, part := range parts {
		if strings.Contains(part, "*") && (part != "*" || i == len(parts)-1) {
			return errors.New(`a * must be the end of the pattern or a whole part, as in "*:chat:*"`)
		}
	}
	return nil
}

func matches(pattern, group string) bool {
	for {
		want, rest, more := strings.Cut(pattern, ":")
		if !more {
			return push.Matches(want, group)
		}
		part, after, found := strings.Cut(group, ":")
		if !found || want != "*" && want != part {
			return false
		}
		pattern, group = rest, after
	}
}

// compareSpecificity sorts the more specific pattern first: the one with more parts that have no *, and then the one
// whose first different part is narrower.
func compareSpecificity(a, b string) int {
	namedA, ranksA := ranksOf(a)
	namedB, ranksB := ranksOf(b)
	return cmp.Or(cmp.Compare(namedB, namedA), slices.Compare(ranksB, ranksA), cmp.Compare(a, b))
}

// ranksOf returns the number of parts without a *, and for each part a number that is higher if it is narrower.
func ranksOf(pattern string) (named int, ranks []int) {
	const anyRest, anyPart, exact = 0, 1, push.GroupIDMax + 2
	parts := strings.Split(pattern, ":")
	for i, part := range parts {
		switch {
		case !strings.HasSuffix(part, "*"):
			named++
			ranks = append(ranks, exact)
		case part != "*":
			ranks = append(ranks, anyPart+len(part))
		case i < len(parts)-1:
			ranks = append(ranks, anyPart)
		default:
			ranks = append(ranks, anyRest)
		}
	}
	return named, ranks
}
