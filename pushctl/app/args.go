package app

import (
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/urfave/cli/v2"
)

// line is a command line in the order that the parser wants: each command
// followed by its own flags, words last.
type line struct {
	path  []*cli.Command // the commands named, outermost first
	flags [][]string     // flags[0] are global, flags[i+1] belong to path[i]
	Words []string       // what is neither command nor flag
	help  bool           // -h, --help or the word help was seen
}

// optional is a flag value that may be left out.
type optional interface {
	// Missing returns the value to take when next (the following word, "" at
	// the end) is not one, and whether that is so.
	Missing(next string) (string, bool)
}

// arrange sorts a command line, program name left out. The parser stops at the
// first word that is no flag; people do not. A flag belongs to the innermost
// command or is global, whatever its place, so global flags work behind the
// command and a command's flags behind its arguments.
func arrange(app *cli.App, args []string) (*line, error) {
	l := &line{flags: make([][]string, 1)}
	for i := 0; i < len(args); i++ {
		arg := args[i]
		switch {
		case arg == "--":
			l.Words = append(l.Words, args[i+1:]...)
			return l, nil
		case l.leaf() != nil && l.leaf().SkipFlagParsing && arg != "--help" && arg != "-h":
			l.Words = append(l.Words, arg)
		case isFlag(arg):
			used, err := l.flag(app, arg, args[i+1:])
			if err != nil {
				return l, err
			}
			i += used
		default:
			if err := l.word(app, arg); err != nil {
				return l, err
			}
		}
	}
	return l, nil
}

// isFlag tells flags from words; a lone dash is standard input, -5 a number and
// -5m a time ago.
func isFlag(arg string) bool {
	if len(arg) < 2 || arg[0] != '-' {
		return false
	}
	return quantity.Length(arg) == 0
}

// flag files one flag and returns how many of the following words it used.
func (l *line) flag(app *cli.App, arg string, rest []string) (int, error) {
	name, value, has := strings.Cut(strings.TrimLeft(arg, "-"), "=")
	level, f := l.find(app, name)
	if f == nil {
		if name == "h" || name == "help" {
			l.help = true
			return 0, nil
		}
		return 0, unknownFlag(l, app, arg)
	}
	if !takesValue(f) {
		l.flags[level] = append(l.flags[level], arg)
		return 0, nil
	}
	if has {
		return 0, l.value(level, f, name, value)
	}
	next := ""
	if len(rest) > 0 {
		next = rest[0]
	}
	if g, ok := f.(*cli.GenericFlag); ok {
		if o, ok := g.Value.(optional); ok {
			if v, missing := o.Missing(next); missing {
				return 0, l.value(level, f, name, v)
			}
		}
	}
	if len(rest) == 0 {
		return 0, Usagef("%s needs a value", arg)
	}
	return 1, l.value(level, f, name, next)
}

// value files a flag that has one.
func (l *line) value(level int, f cli.Flag, name, text string) error {
	plain, err := plainValue(f, text)
	if err != nil {
		return Usagef("%s%s %s: %w", l.prefix(), dashed(name), text, err)
	}
	l.flags[level] = append(l.flags[level], dashed(name)+"="+plain)
	return nil
}

// find looks a flag up in the innermost command, and then among the global flags. A subcommand does not read the
// flags of its parent.
func (l *line) find(app *cli.App, name string) (level int, f cli.Flag) {
	for _, i := range []int{len(l.path), 0} {
		flags := app.Flags
		if i > 0 {
			flags = l.path[i-1].Flags
		}
		for _, f := range flags {
			if slices.Contains(f.Names(), name) {
				return i, f
			}
		}
	}
	return 0, nil
}

// word files a command's name or an argument.
func (l *line) word(app *cli.App, arg string) error {
	subs := app.Commands
	if n := len(l.path); n > 0 {
		subs = l.path[n-1].Subcommands
	}
	if len(subs) == 0 || len(l.Words) > 0 {
		l.Words = append(l.Words, arg)
		return nil
	}
	for _, c := range subs {
		if c.HasName(arg) {
			return l.enter(app, c)
		}
	}
	if len(l.path) == 0 && arg == "help" {
		l.help = true
		return nil
	}
	if n := len(l.path); n > 0 && l.path[n-1].Action != nil {
		l.Words = append(l.Words, arg)
		return nil
	}
	return unknownCommand(l, subs, arg)
}

// enter makes c the innermost command, and moves the flags of its parent to it.
func (l *line) enter(app *cli.App, c *cli.Command) error {
	var earlier []string
	if parent := len(l.path); parent > 0 {
		earlier = l.flags[parent]
		l.flags[parent] = nil
	}
	l.path = append(l.path, c)
	l.flags = append(l.flags, nil)
	for _, arg := range earlier {
		if _, err := l.flag(app, arg, nil); err != nil {
			return err
		}
	}
	return nil
}

// sorted is the command line for the parser.
func (l *line) sorted(program string) []string {
	out := append([]string{program}, l.flags[0]...)
	for i, c := range l.path {
		out = append(append(out, c.Name), l.flags[i+1]...)
	}
	if len(l.Words) > 0 && len(l.path) > 0 {
		out = append(out, "--")
	}
	return append(out, l.Words...)
}

// leaf is the innermost command, nil for none.
func (l *line) leaf() *cli.Command {
	if len(l.path) == 0 {
		return nil
	}
	return l.path[len(l.path)-1]
}

// name is how the innermost command is called: "pushctl knob set".
func (l *line) name() string {
	s := "pushctl"
	for _, c := range l.path {
		s += " " + c.Name
	}
	return s
}

// prefix names the innermost command in front of an error.
func (l *line) prefix() string {
	if len(l.path) == 0 {
		return ""
	}
	return strings.TrimPrefix(l.name(), "pushctl ") + ": "
}

func takesValue(f cli.Flag) bool {
	d, ok := f.(cli.DocGenerationFlag)
	return ok && d.TakesValue()
}

// unknownFlag says what a flag might have been, and where one with exactly
// that name is at home.
func unknownFlag(l *line, app *cli.App, arg string) error {
	name, _, _ := strings.Cut(strings.TrimLeft(arg, "-"), "=")
	names := flagNames(app.Flags)
	if len(l.path) > 0 {
		names = append(names, flagNames(l.path[len(l.path)-1].Flags)...)
	}
	for _, c := range app.Commands {
		for _, f := range flagNames(c.Flags) {
			if len(l.path) == 0 && f == name {
				return Usagef("%s must come after its command: pushctl %s %s", arg, c.Name, arg)
			}
		}
	}
	if best := knob.Closest(name, names); best != "" {
		return Usagef("%sunknown flag %s: did you mean %s?", l.prefix(), arg, dashed(best))
	}
	return Usagef("%sunknown flag %s: see %s --help", l.prefix(), arg, l.name())
}

func unknownCommand(l *line, subs []*cli.Command, arg string) error {
	var names []string
	for _, c := range subs {
		if !c.Hidden {
			names = append(names, c.Names()...)
		}
	}
	if best := knob.Closest(arg, names); best != "" {
		return Usagef("%sunknown command %q: did you mean %s?", l.prefix(), arg, best)
	}
	return Usagef("%sunknown command %q: see %s --help", l.prefix(), arg, l.name())
}

func flagNames(flags []cli.Flag) []string {
	var names []string
	for _, f := range flags {
		for _, n := range f.Names() {
			if len(n) > 1 { // -n is meant by nobody who wrote more
				names = append(names, n)
			}
		}
	}
	return names
}

func dashed(name string) string {
	if len(name) == 1 {
		return "-" + name
	}
	return "--" + name
}

// OrUnknown is the action of a command whose words are subcommands: without
// one it does something itself.
func OrUnknown(parent string, alone cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		if name := c.Args().First(); name != "" {
			return unknownCommand(&line{path: []*cli.Command{{Name: parent}, c.Command}}, c.Command.Subcommands, name)
		}
		return alone(c)
	}
}
