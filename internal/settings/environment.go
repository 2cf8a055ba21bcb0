package settings

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/knob"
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

// variable is the right way to give a setting in the environment.
type variable struct {
	name   string   // empty for one of the Pairs, which share a variable
	advice string   // what to write
	wrong  []string // names that clearly mean this setting
	given  bool     // a variable or a flag gives the setting, so a similar name may belong to a script
	single bool     // it holds one value, of which a comment would be a part
}

// checkEnvironment returns a problem for each variable that is clearly meant as a setting but has the wrong name.
// It warns about other variables that may not have the intended effect. No message quotes a value.
func (p *Program[C]) checkEnvironment(c *C, w World) (problems Problems) {
	variables := p.variables(c, w.Getenv)
	for _, entry := range w.Environ {
		name, text, _ := strings.Cut(entry, "=")
		if !strings.HasPrefix(name, p.env("")) || text == "" || serviceLink.MatchString(entry) || slices.Contains(p.OtherVariables, name) {
			continue
		}
		at := slices.IndexFunc(variables, func(v variable) bool { return v.name == name })
		if at >= 0 {
			if variables[at].single && knob.FindComment(text) != "" {
				w.Warn(fmt.Sprintf("the variable %s seems to contain a comment, which is read as part of the value; put comments on their own lines", name))
			}
			continue
		}
		if advice := correction(name, variables); advice != "" {
			problems = append(problems, Problem{Text: fmt.Sprintf("there is no variable %s; did you mean %s? Rename or unset it", name, advice)})
		} else {
			w.Warn(fmt.Sprintf("the variable %s is not a setting, and is ignored; %s lists the settings", name, p.hint()))
		}
	}
	return problems
}

// correction returns what to write in place of an unknown name, or "" if the name may belong to a script.
func correction(name string, variables []variable) string {
	var advice []string
	for _, v := range variables {
		if !slices.Contains(v.wrong, variableForm(name)) && !knob.IsTypo(name, v.name) {
			continue
		}
		if v.given {
			return ""
		}
		advice = append(advice, v.advice)
	}
	return strings.Join(advice, " or ")
}

func (p *Program[C]) variables(c *C, getenv func(string) string) []variable {
	sources := p.Sources(c)
	config := p.env(flagConfig)
	all := []variable{{name: config, advice: config, given: sources.overridesFile(flagConfig), single: true}}
	for _, k := range p.Keys {
		if k.FlagOnly {
			continue
		}
		name := p.env(k.Flag)
		wrong := append(p.shortenedNames(k.Flag), p.env(k.Name))
		all = append(all, variable{name: name, advice: name, wrong: wrong, given: sources.overridesFile(k.Name), single: !k.Value.list})
	}
	if p.Pairs == nil {
		return all
	}
	shared := p.env(p.Pairs.Flag)
	all = append(all, variable{name: shared, advice: shared, wrong: []string{p.env(p.Pairs.Table)}, given: getenv(shared) != ""})
	for _, pair := range p.Pairs.Names {
		wrong := []string{p.env(pair), p.env(p.Pairs.Flag + "." + pair), p.env(p.Pairs.Table + "." + pair)}
		given := sources.overridesFile(p.Pairs.Table + "." + p.Pairs.key(pair))
		all = append(all, variable{advice: shared + "=" + pair + "=VALUE", wrong: wrong, given: given})
	}
	return all
}

// shortenedNames returns the variable of a flag with one word left out. It omits the names that scripts use for other
// things: a single word (PUSHD_PORT), a name without its last word (PUSHD_KEEPER_TOKEN) and a key (PUSHD_API_KEY).
func (p *Program[C]) shortenedNames(flag string) []string {
	words := strings.Split(flag, "-")
	last := len(words) - 1
	if last < 2 || words[last] == "key" {
		return nil
	}
	var names []string
	for i := range last {
		names = append(names, p.env(strings.Join(slices.Concat(words[:i], words[i+1:]), "-")))
	}
	return names
}
