package knob

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/text/textlist"
)

var spacedEquals = regexp.MustCompile(`\s+=`)

// CheckNewValue refuses an assignment to one of the known knobs, and whatever textlist.Check refuses. It is for new
// values only, because a stored value must keep working.
func CheckNewValue(knob, text string, known []string) error {
	invalid := func(reason string) error {
		return &Error{CodeSyntax, knob, fmt.Sprintf("%s: %.200q %s", knob, text, reason)}
	}
	if err := textlist.CheckLength(text); err != nil {
		return invalid(err.Error())
	}
	for _, item := range textlist.Split(spacedEquals.ReplaceAllString(text, "=")) {
		name, _, assigns := strings.Cut(item, "=")
		name = name[strings.LastIndexByte(name, ';')+1:]
		resembles := func(other string) bool { return distance(name, other) <= 2 }
		if assigns && slices.ContainsFunc(known, resembles) {
			return invalid("contains the knob " + name + ": set each knob separately, or separate knobs with semicolons in a variable")
		}
	}
	if err := textlist.Check(text); err != nil {
		return invalid(err.Error())
	}
	return nil
}
