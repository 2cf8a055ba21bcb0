// Package settings puts the static configuration of a program together from
// defaults, a TOML file, the environment and flags, in this order, and says
// everything that is wrong with it at once. A program declares its keys; the
// loader, the help and the printed configuration come from them.
package settings

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/security/redact"
)

// Program is what one command line can be told. C is its configuration.
type Program[C any] struct {
	Name string // "pushd"; variables begin with PUSHD_
	// Typed is what a person types to run the program, if that is not Name.
	Typed string
	// Verb is a command of the program that has flags of its own, for hints:
	// "recover" leads to "keeper recover --help". Usually empty.
	Verb  string
	Usage string // in one line, for arguments that are no flag
	Head  string // of the help, before the keys
	Tail  string // of the help, after them
	File  string // read when --config is not given; may be absent

	Default func(getenv func(string) string) C
	// Sources returns where the loader notes the source of each key, most
	// simply a field of C that Default makes.
	Sources func(*C) Sources
	Keys    []Key[C]
	Pairs   *Pairs[C] // nil: the program takes no NAME=VALUE
	// Ignored are keys that a file may have, although they have no effect any more.
	Ignored []string
	// OtherVariables have the program's prefix and a meaning, but are not settings.
	OtherVariables []string
	// Unknown returns where Understand notes the other variables that have the prefix. It may be nil.
	Unknown func(*C) *[]string
	// Shown tells which keys the help lists; nil = all.
	Shown func(*Key[C]) bool
	// Check returns what is wrong with the whole. Keys whose text could not be
	// read are not complained about twice.
	Check func(c *C, readFile func(string) ([]byte, error)) Problems
	// Overlay returns TOML that overrides the file, and the name of its source. c has all other sources. It may be nil.
	Overlay func(c *C, readFile func(string) ([]byte, error)) (text []byte, source string)
	// Trace gets each value that a source gives, also if another overrides it. It may be nil.
	Trace func(*C, Assignment)
	// Also is a further check by Command, for what only it knows; may be nil.
	Also func(*C) Problems
}

// Pairs are settings that the program checks itself: a repeatable flag
// NAME=VALUE, a table of the file, a variable with semicolons.
type Pairs[C any] struct {
	Flag  string                     // "knob"
	Table string                     // "knobs"
	Map   func(*C) map[string]string // made by Default
	Key   func(name string) string   // maps a former name to today's, or to "" to ignore it; may be nil
}

// World is what the command line needs of the outside.
type World struct {
	Getenv         func(string) string
	Environ        []string          // NAME=VALUE, to find mistakes in variables
	Warn           func(text string) // gets the likely mistakes that prevent no start
	ReadFile       func(string) ([]byte, error)
	Stdout, Stderr io.Writer
	Version        string // printed by the command version
}

// Warnings collects the texts of World.Warn until the program has a log.
type Warnings []string

// Add is a World.Warn.
func (w *Warnings) Add(text string) { *w = append(*w, text) }

// Log writes the warnings to a log.
func (w Warnings) Log(log *slog.Logger) {
	for _, text := range w {
		log.Warn(text)
	}
}

// Print writes the warnings of a command that ends without a log.
func (w Warnings) Print(out io.Writer, program string) {
	for _, text := range w {
		fmt.Fprintf(out, "%s: warning: %s\n", program, text)
	}
}

// Env returns the name of the key's environment variable.
func (p *Program[C]) Env(k *Key[C]) string { return k.Variable(p.Name) }

func (p *Program[C]) env(flag string) string { return variableForm(p.Name + "_" + flag) }

var underscores = strings.NewReplacer("-", "_", ".", "_")

func variableForm(name string) string { return strings.ToUpper(underscores.Replace(name)) }

// hint is where all flags are listed.
func (p *Program[C]) hint() string {
	if p.Verb != "" {
		return p.Name + " " + p.Verb + " --help"
	}
	return cmp.Or(p.Typed, p.Name) + " --help"
}

// Layer is a kind of source. A higher one overrides a lower one.
type Layer int

// The layers.
const (
	LayerFile Layer = iota
	LayerOverlay
	LayerVariable
	LayerFlag
)

// Assignment is a value that one source gives to a key, as it was written. A pair is the key TABLE.NAME.
type Assignment struct {
	Key, Value string
	Layer      Layer
	Source     string // as in Sources
}

// Sources says where values came from, by key.
type Sources map[string]string

// Source tells where the value of a key came from: "default", "FILE:LINE",
// "env NAME" or "flag --NAME". A pair is the key TABLE.NAME.
func (s Sources) Source(key string) string {
	if v := s[key]; v != "" {
		return v
	}
	return "default"
}

// overridesFile reports whether a variable or a flag has set a key.
func (s Sources) overridesFile(key string) bool {
	return strings.HasPrefix(s[key], "flag ") || strings.HasPrefix(s[key], "env ")
}

// Exit codes of a process.
const (
	ExitFine   = 0
	ExitFailed = 1
	ExitUsage  = 2
)

// Command does what the arguments (without the program's name) ask for, except
// serving: serve is true when the program should now go on with cfg, otherwise
// the process ends with exit.
func (p *Program[C]) Command(args []string, w World) (cfg C, serve bool, exit int) {
	check := false
	if len(args) > 0 {
		switch args[0] {
		case "version", "--version", "-version":
			fmt.Fprintln(w.Stdout, p.Name, w.Version)
			return cfg, false, ExitFine
		case "help":
			p.Help(w.Stdout, w.Getenv)
			return cfg, false, ExitFine
		case "sample-config":
			switch form := strings.Join(args[1:], " "); form {
			case "", "env":
				p.Sample(w.Stdout, w.Getenv, form == "env")
			case "schema":
				fmt.Fprintf(w.Stdout, "%s\n", p.Schema().JSON())
			default:
				fmt.Fprintf(w.Stderr, "%s: the only argument that sample-config accepts is env or schema: %s\n", p.Name, p.hint())
				return cfg, false, ExitUsage
			}
			return cfg, false, ExitFine
		case "man":
			p.Man(w.Stdout, w.Getenv, w.Version)
			return cfg, false, ExitFine
		case "check-config":
			check, args = true, args[1:]
		}
	}
	cfg, serve, exit = p.Understand(args, w)
	if serve && check {
		for _, k := range p.Keys {
			if k.Name != "state_dir" {
				continue
			}
			if exit, did := AsOwner(p.Name, k.Value.get(&cfg), w); did {
				return cfg, false, exit
			}
		}
		p.Print(w.Stdout, &cfg)
		return cfg, false, ExitFine
	}
	return cfg, serve, exit
}

// Understand is Command without commands: flags only. ok is false when the
// process should end with exit, because help was asked for or problems were
// found and printed.
func (p *Program[C]) Understand(args []string, w World) (cfg C, ok bool, exit int) {
	cfg, err := p.Load(args, w.Getenv, w.ReadFile)
	if errors.Is(err, ErrHelp) {
		p.Help(w.Stdout, w.Getenv)
		return cfg, false, ExitFine
	}
	problems, _ := errors.AsType[Problems](err)
	unknown := p.checkEnvironment(w)
	if p.Unknown != nil {
		*p.Unknown(&cfg) = unknown
	}
	if p.Also != nil {
		problems = append(problems, p.Also(&cfg)...)
	}
	if len(problems) > 0 {
		p.report(w.Stderr, problems)
		return cfg, false, ExitUsage
	}
	return cfg, true, ExitFine
}

func (p *Program[C]) report(w io.Writer, problems Problems) {
	for _, one := range problems {
		fmt.Fprintf(w, "%s: %s\n", p.Name, one)
	}
	if n := len(problems); n > 1 {
		fmt.Fprintf(w, "%s: %d problems, nothing was started\n", p.Name, n)
	}
}

// Print writes every key with its value and source, one a line.
func (p *Program[C]) Print(w io.Writer, c *C) {
	sources := p.Sources(c)
	line := func(key, value string) {
		if value == "" {
			value = "–"
		} else if strings.Contains(value, "://") {
			value = redact.Webhook(value)
		}
		fmt.Fprintf(w, "%-33s %-32s %s\n", key, value, sources.Source(key))
	}
	for _, k := range p.Keys {
		line(k.Name, k.Value.get(c))
	}
	if p.Pairs != nil {
		pairs := p.Pairs.Map(c)
		for _, name := range slices.Sorted(maps.Keys(pairs)) {
			line(p.Pairs.Table+"."+name, pairs[name])
		}
	}
	fmt.Fprintln(w, "fine")
}

// Problem is one thing wrong with the configuration, in a sentence that ends
// with what to do.
type Problem struct {
	Key    string // as in the file, for example auth.jwt.leeway; empty for the command line as such
	Text   string
	Source string
}

func (p Problem) String() string {
	s := redact.Text(p.Text)
	if p.Key != "" {
		s = p.Key + ": " + s
	}
	if p.Source != "" && p.Source != "default" {
		s += " (from " + p.Source + ")"
	}
	return s
}

// Problems is the error of Load: everything that is wrong, not the first.
type Problems []Problem

func (p Problems) Error() string {
	lines := make([]string, len(p))
	for i := range p {
		lines[i] = p[i].String()
	}
	return strings.Join(lines, "\n")
}

// Adder notes a problem of a key, with the key's source.
type Adder func(key, format string, args ...any)

// Collect runs a check and returns what it noted.
func (s Sources) Collect(check func(Adder)) (p Problems) {
	check(func(key, format string, args ...any) {
		p = append(p, Problem{key, fmt.Sprintf(format, args...), s.Source(key)})
	})
	return p
}
