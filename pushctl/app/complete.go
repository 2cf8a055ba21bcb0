package app

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/urfave/cli/v2"
)

// Candidate is a word that may stand at the cursor, and what it means.
type Candidate struct{ Word, Text string }

// CompleteTime bounds what a shell waits for keepers or a node.
const CompleteTime = 500 * time.Millisecond

// Typing is a command line that a shell wants completed. The last word, the one
// being typed, is not in it.
type Typing struct {
	*Env
	*line
	Ctx   context.Context
	Flag  string // whose value is typed, "" for a word
	found []Candidate
}

type typingKey struct{}

// Completes makes f say what may be typed for a command: its arguments, and the
// values of flags, its own and those of its subcommands. nil leaves it to the
// command above.
func Completes(f func(*Typing) []Candidate) cli.BashCompleteFunc {
	return func(c *cli.Context) {
		t := c.Context.Value(typingKey{}).(*Typing)
		t.found = f(t)
	}
}

// FirstWord completes the first argument only.
func FirstWord(f func(*Typing) []Candidate) cli.BashCompleteFunc {
	return Completes(func(t *Typing) []Candidate {
		if t.Flag != "" || len(t.Words) > 0 {
			return nil
		}
		return f(t)
	})
}

// ask has a command complete.
func (t *Typing) ask(c *cli.Command) []Candidate {
	if t.found = nil; c.BashComplete != nil {
		c.BashComplete(&cli.Context{Context: context.WithValue(t.Ctx, typingKey{}, t)})
	}
	return t.found
}

// complete prints what may come next; words are those of the command line so
// far, the last one the one being typed.
func complete(ctx context.Context, e *Env, app *cli.App, words []string) {
	ctx, cancel := context.WithTimeout(ctx, 2*CompleteTime) // the keepers, then a node
	defer cancel()
	for _, c := range candidates(ctx, e, app, words) {
		fmt.Fprintf(e.Out, "%s\t%s\n", c.Word, c.Text)
	}
}

func candidates(ctx context.Context, e *Env, app *cli.App, words []string) []Candidate {
	words = joinEquals(words)
	if len(words) == 0 {
		words = []string{""}
	}
	before, cur := words[:len(words)-1], words[len(words)-1]
	t := &Typing{Env: e, Ctx: ctx}
	// The value of a flag: --by w, or --by=w in shells that keep it one word.
	if n := len(before); n > 0 && isFlag(before[n-1]) && !strings.Contains(before[n-1], "=") {
		t.line, _ = arrange(app, before[:n-1])
		if _, f := t.find(app, strings.TrimLeft(before[n-1], "-")); f != nil && takesValue(f) {
			return starting(t.values(f), cur)
		}
	}
	t.line, _ = arrange(app, before)
	if name, value, ok := strings.Cut(cur, "="); ok && isFlag(cur) {
		var out []Candidate
		if _, f := t.find(app, strings.TrimLeft(name, "-")); f != nil {
			for _, c := range starting(t.values(f), value) {
				out = append(out, Candidate{name + "=" + c.Word, c.Text})
			}
		}
		return out
	}
	if strings.HasPrefix(cur, "-") {
		return starting(flagCandidates(app, t.line), cur)
	}
	return starting(t.arguments(app), cur)
}

// joinEquals undoes bash, which makes three words of --by=wait.
func joinEquals(words []string) []string {
	var out []string
	for i, w := range words {
		if w == "=" && i > 0 && isFlag(words[i-1]) {
			if i == len(words)-1 {
				out = append(out, "")
			}
			continue
		}
		out = append(out, w)
	}
	return out
}

func starting(cs []Candidate, with string) []Candidate {
	return slices.DeleteFunc(cs, func(c Candidate) bool { return !strings.HasPrefix(c.Word, with) })
}

// PlainWords are candidates that need no explanation.
func PlainWords(words []string) []Candidate {
	var out []Candidate
	for _, w := range words {
		out = append(out, Candidate{Word: w})
	}
	return out
}

// values are those that a flag may have: its choices, or what its command says.
func (t *Typing) values(f cli.Flag) []Candidate {
	if g, ok := f.(*cli.GenericFlag); ok {
		if c, ok := g.Value.(*Choice); ok {
			return PlainWords(c.Of)
		}
	}
	t.Flag = f.Names()[0]
	for _, c := range slices.Backward(t.path) {
		if found := t.ask(c); found != nil {
			return found
		}
	}
	if t.Flag == "context" {
		if c, err := t.config(); err == nil {
			return PlainWords(slices.Sorted(maps.Keys(c.Contexts)))
		}
	}
	return nil
}

func flagCandidates(app *cli.App, l *line) []Candidate {
	var out []Candidate
	add := func(flags []cli.Flag) {
		for _, f := range visible(flags) {
			_, text := flagText(f)
			for _, n := range f.Names() {
				out = append(out, Candidate{dashed(n), text})
			}
		}
	}
	for _, c := range slices.Backward(l.path) {
		add(c.Flags)
	}
	add(app.Flags)
	return append(out, Candidate{"--help", "show help for this command"})
}

// arguments are commands, and the arguments of the innermost one.
func (t *Typing) arguments(app *cli.App) []Candidate {
	subs := app.Commands
	if leaf := t.leaf(); leaf != nil {
		subs = leaf.Subcommands
	}
	var out []Candidate
	for _, c := range subs {
		if !c.Hidden {
			out = append(out, Candidate{c.Name, c.Usage})
		}
	}
	if leaf := t.leaf(); leaf != nil {
		out = append(out, t.ask(leaf)...)
	}
	return out
}

// Given returns the values of a flag on the line, whichever command has it.
func (t *Typing) Given(flag string) []string {
	var out []string
	for _, flags := range t.flags {
		for _, f := range flags {
			if v, ok := strings.CutPrefix(f, "--"+flag+"="); ok {
				out = append(out, v)
			}
		}
	}
	return out
}

// Node is the first node that the line names, asked briefly: a shell is
// waiting. nil for none.
func (t *Typing) Node() *pushdapi.Client {
	o := &Options{Env: t.Env, Timeout: CompleteTime, find: &finder{given: t.given(), ctx: t.Ctx}}
	if o.chooseNodes() != nil {
		return nil
	}
	nodes, err := o.Clients(t.Ctx)
	if err != nil {
		return nil
	}
	return nodes[0]
}

func (t *Typing) given() given {
	one := func(flag string) string { return strings.Join(t.Given(flag), "") }
	return given{context: one("context"), nodes: t.Given("node"),
		keepers: keepers{addrs: SplitList(strings.Join(t.Given("keeper"), ",")), ca: one("keeper-ca"), tokenFile: one("token-file")}}
}

// AskFleet asks the keepers that the line names, whichever answers: a word too
// many does no harm.
func AskFleet[T any](t *Typing, f func(*keeperapi.Client, context.Context, keeperapi.Read) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(t.Ctx, CompleteTime)
	defer cancel()
	var none T
	g := t.given()
	k, err := chooseKeepers(g.keepers, g.context, t.Getenv, t.config)
	if err != nil {
		return none, err
	}
	fl, err := (&Options{Env: t.Env, Timeout: CompleteTime}).fleet(ctx, k)
	if err != nil {
		return none, err
	}
	defer fl.Close()
	return f(fl.Client, ctx, keeperapi.Read{Stale: true})
}

// CompleteWord is the hidden first argument with which the shells ask what
// may come next.
const CompleteWord = "__complete"

func completionCommand(e *Env) *cli.Command {
	return &cli.Command{
		Name: "completion", Category: "more", Usage: "print the completion script for bash, zsh or fish",
		UsageText: "pushctl completion bash|zsh|fish",
		Description: `The script completes commands, flags and flag values. The names of runtime settings (knobs), nodes, scopes and rollouts are fetched from the keepers.

  bash   source <(pushctl completion bash)
  zsh    pushctl completion zsh > "${fpath[1]}/_pushctl"
  fish   pushctl completion fish > ~/.config/fish/completions/pushctl.fish`,
		BashComplete: FirstWord(func(*Typing) []Candidate { return PlainWords(slices.Sorted(maps.Keys(completionScripts()))) }),
		Action: func(c *cli.Context) error {
			if err := WantArgs(c, 1, 1); err != nil {
				return err
			}
			script, ok := completionScripts()[c.Args().First()]
			if !ok {
				return Usagef("unsupported shell %q: use bash, zsh or fish", c.Args().First())
			}
			_, err := fmt.Fprint(e.Out, strings.ReplaceAll(script, "COMPLETE", CompleteWord))
			return err
		},
	}
}

// completionScripts ask pushctl itself, so that a script does not age.
func completionScripts() map[string]string {
	return map[string]string{
		"bash": `# bash completion for pushctl
_pushctl() {
    local cur=${COMP_WORDS[COMP_CWORD]} IFS=$'\n'
    [[ $cur == "=" ]] && cur=
    COMPREPLY=($(compgen -W "$("${COMP_WORDS[0]}" COMPLETE "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null | cut -f1)" -- "$cur"))
    if [[ ${COMPREPLY[0]-} == *= ]]; then compopt -o nospace 2>/dev/null; fi
}
complete -o default -F _pushctl pushctl
`,
		"zsh": `#compdef pushctl
# zsh completion for pushctl
_pushctl() {
    local -a found
    local line
    while IFS= read -r line; do
        found+=("${${line%%$'\t'*}//:/\\:}:${line#*$'\t'}")
    done < <("${words[1]}" COMPLETE "${(@)words[2,CURRENT]}" 2>/dev/null)
    (( ${#found} )) && _describe pushctl found || _files
}
if [ "$funcstack[1]" = _pushctl ]; then _pushctl "$@"; else compdef _pushctl pushctl; fi
`,
		"fish": `# fish completion for pushctl
function __pushctl_complete
    set -l words (commandline -opc) (commandline -ct)
    $words[1] COMPLETE $words[2..-1] 2>/dev/null
end
complete -c pushctl -a '(__pushctl_complete)'
`,
	}
}
