package testdelivery

import (
	"fmt"
	"slices"
)

// Item is one piece of shared state, such as a user's ban or a group's last value.
type Item struct {
	Name     string
	Initial  string
	Changes  []Change // each was sent after the response to the previous one
	Readings []string // the value on each node after the failures have ended
}

// Change is a request to give an item a value.
type Change struct {
	Request
	Value string
}

// CheckState requires that all nodes agree on each item, and that no binding change was lost.
func (h *History) CheckState(items ...Item) Report {
	r := Report{Counts: map[string]int{}}
	for _, item := range items {
		permitted := h.permittedValues(item)
		details := func() string {
			return fmt.Sprintf("%s is %q on the nodes, want one of %q after the changes %+v", item.Name, item.Readings, permitted, item.Changes)
		}
		switch {
		case len(item.Readings) != h.Nodes || len(slices.Compact(slices.Clone(item.Readings))) != 1:
			r.problem("nodes disagree", details)
		case !slices.Contains(permitted, item.Readings[0]):
			r.problem("change lost", details)
		}
	}
	return r
}

func (h *History) permittedValues(item Item) []string {
	values := []string{item.Initial}
	var unanswered []string // can take effect at any later time
	for _, change := range item.Changes {
		switch {
		case change.Outcome == Unknown:
			unanswered = append(unanswered, change.Value)
		case h.binding(&change.Request):
			values = []string{change.Value}
		default:
			values = append(values, change.Value)
		}
	}
	return append(values, unanswered...)
}
