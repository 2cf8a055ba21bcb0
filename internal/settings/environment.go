package settings

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/knob"
)

var (
	// comment matches what a shell would ignore. systemd and Docker pass it on as part of the value.
	comment = regexp.MustCompile(`[ \t]+#.*`)
	// gluedComment matches the rest of VARIABLE="value" # comment, from which systemd removes the quotes and the first
	// blank. The list "room#1 room#2" looks the same.
	gluedComment = regexp.MustCompile(`#[^\s,;]*[ \t]+\S`)
	// commentedPair matches a comment that may have swallowed the next NAME=VALUE.
	commentedPair = regexp.MustCompile(`;\s*[\w.]+\s*=`)
	// serviceLink matches NAME=VALUE of the variables that Kubernetes adds for each Service of a namespace.
	serviceLink = regexp.MustCompile(`^\w+_(SERVICE_(HOST|PORT\w*)=|PORT_\d+_(TCP|UDP|SCTP)\w*=|PORT=(tcp|udp|sctp)://)`)
)

// variableValue returns the setting that a variable holds.
func variableValue(name, text string) string {
	if serviceLink.MatchString(name + "=" + text) {
		return ""
	}
	return clean(comment.ReplaceAllString(text, ""))
}

// checkEnvironment looks for variables that would not have the intended effect. It returns a problem where the
// program might otherwise admit more than was meant, and warns about the rest. No message quotes a value.
func (p *Program[C]) checkEnvironment(w World) (problems Problems) {
	known := p.variables()
	for _, entry := range w.Environ {
		name, text, _ := strings.Cut(entry, "=")
		if !strings.HasPrefix(name, p.env("")) || text == "" || serviceLink.MatchString(entry) || slices.Contains(p.OtherVariables, name) {
			continue
		}
		if known[name] != name {
			if meant := p.misspelt(name, known); meant != "" && w.Getenv(meant) == "" {
				problems = append(problems, Problem{Text: fmt.Sprintf("there is no variable %s; did you mean %s? Rename or unset it", name, meant)})
			} else {
				w.Warn(fmt.Sprintf("the variable %s is not a setting, and is ignored; %s lists the settings", name, p.hint()))
			}
			continue
		}
		comments := strings.Join(comment.FindAllString(text, -1), "\n")
		switch {
		case gluedComment.MatchString(variableValue(name, text)) || commentedPair.MatchString(comments):
			problems = append(problems, Problem{Text: fmt.Sprintf(
				"it is unclear whether the # in %s begins a comment: put comments on their own lines, and separate list items with commas", name)})
		case comments != "":
			w.Warn(fmt.Sprintf("the text from # on in the variable %s is ignored as a comment; put comments on their own lines", name))
		}
	}
	return problems
}

// variables maps each variable to itself, and the variable that a key of the file suggests to the real one.
func (p *Program[C]) variables() map[string]string {
	known := map[string]string{p.env(flagConfig): p.env(flagConfig)}
	add := func(key, flag string) {
		known[p.env(flag)] = p.env(flag)
		if suggested := p.env(strings.ReplaceAll(key, ".", "_")); known[suggested] == "" {
			known[suggested] = p.env(flag)
		}
	}
	for _, k := range p.Keys {
		if !k.FlagOnly {
			add(k.Name, k.Flag)
		}
	}
	if p.Pairs != nil {
		add(p.Pairs.Table, p.Pairs.Flag)
	}
	return known
}

// misspelt returns the variable that name almost is, or "". Short names, such as PUSHD_API, resemble a setting by
// chance, and may belong to scripts.
func (p *Program[C]) misspelt(name string, known map[string]string) string {
	const lettersMin, lengthDifferenceMax = 5, 2
	prefix := p.env("")
	var similar []string
	for other := range known {
		if max(len(other)-len(name), len(name)-len(other)) <= lengthDifferenceMax {
			similar = append(similar, other[len(prefix):])
		}
	}
	if len(name)-len(prefix) < lettersMin {
		return ""
	}
	return known[prefix+knob.Closest(name[len(prefix):], similar)]
}
