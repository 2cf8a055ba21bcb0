package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// unknownVariables lists the environment variables that nodes and keepers ignore. Each may be a misspelt setting.
func unknownVariables(v *View) (risks []string) {
	members := map[string][]string{} // by their variables
	add := func(member string, variables []string) {
		if names := strings.Join(variables, ", "); names != "" {
			members[names] = append(members[names], member)
		}
	}
	for _, s := range v.answered() {
		add(s.Node, s.UnknownVariables)
	}
	for _, k := range v.Keepers {
		add(k.Status.ID, k.Status.UnknownVariables)
	}
	for _, names := range slices.Sorted(maps.Keys(members)) {
		risks = append(risks, fmt.Sprintf("unknown variables are ignored on %s: %s; correct any that are meant as settings", Names(members[names]), names))
	}
	return risks
}
