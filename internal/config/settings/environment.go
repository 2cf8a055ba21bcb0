package settings

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// serviceLink matches NAME=VALUE of the variables that Kubernetes adds for each Service of a namespace.
var serviceLink = regexp.MustCompile(`^\w+_(SERVICE_(HOST|PORT\w*)=|PORT_\d+_(TCP|UDP|SCTP)\w*=|PORT=(tcp|udp|sctp)://)`)

// variableValue returns the setting that a variable holds.
func variableValue(name, text string) string {
	if serviceLink.MatchString(name + "=" + text) {
		return ""
	}
	return clean(text)
}

// unknownMax limits the names that a program keeps for its status. The log has all of them.
const unknownMax = 32

// checkEnvironment warns about variables that may not have the intended effect, and returns the names that are not
// settings. Scripts and other software use the same prefixes, so no name prevents a start. No warning quotes a value.
func (p *Program[C]) checkEnvironment(w World) (unknown []string) {
	single := p.variables()
	for _, entry := range w.Environ {
		name, text, _ := strings.Cut(entry, "=")
		if !strings.HasPrefix(name, p.env("")) || text == "" || serviceLink.MatchString(entry) || slices.Contains(p.OtherVariables, name) {
			continue
		}
		isSingle, known := single[name]
		switch {
		case !known:
			unknown = append(unknown, name)
			w.Warn(fmt.Sprintf("the variable %s is not a setting, and is ignored; %s lists the settings", name, p.hint()))
		case isSingle && (strings.Contains(text, " #") || strings.Contains(text, "# ")):
			w.Warn(fmt.Sprintf("the variable %s seems to contain a comment, which is read as part of the value; put comments on their own lines", name))
		}
	}
	slices.Sort(unknown)
	return unknown[:min(len(unknown), unknownMax)]
}

// variables returns the names of all variables, each with whether it holds a single value.
func (p *Program[C]) variables() map[string]bool {
	single := map[string]bool{p.env(flagConfig): true}
	for _, k := range p.Keys {
		if !k.FlagOnly {
			single[p.env(k.Flag)] = !k.Value.isList()
		}
	}
	if p.Pairs != nil {
		single[p.env(p.Pairs.Flag)] = false
	}
	return single
}
