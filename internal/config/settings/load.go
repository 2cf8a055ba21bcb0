package settings

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// ErrHelp is returned by Load when --help was given; print Help.
var ErrHelp = flag.ErrHelp

// Load puts the configuration together, the later source winning: defaults,
// the file, variables, flags. It touches nothing outside but through getenv
// and readFile, and returns every problem at once as Problems; the C then
// holds what could be understood.
func (p *Program[C]) Load(args []string, getenv func(string) string, readFile func(string) ([]byte, error)) (C, error) {
	l := &loader[C]{Program: p, cfg: p.Default(getenv), readFile: readFile,
		getenv: func(name string) string { return variableValue(name, getenv(name)) }}
	l.sources = p.Sources(&l.cfg)
	flags, err := p.parseFlags(args)
	if errors.Is(err, flag.ErrHelp) {
		return l.cfg, ErrHelp
	}
	if err != nil {
		return l.cfg, Problems{{Text: err.Error()}}
	}
	path, optional := l.filePath(flags[flagConfig])
	l.file(path, optional)
	l.environment()
	l.flags(flags)
	l.overlay()
	l.check()
	if len(l.problems) > 0 {
		return l.cfg, l.problems
	}
	return l.cfg, nil
}

type loader[C any] struct {
	*Program[C]
	cfg      C
	sources  Sources
	readFile func(string) ([]byte, error)
	getenv   func(string) string
	problems Problems
	layer    Layer // that is being applied
}

func (l *loader[C]) trace(key string, texts []string, source string) {
	if l.Trace != nil {
		l.Trace(&l.cfg, Assignment{key, strings.Join(texts, ", "), l.layer, source})
	}
}

func (l *loader[C]) problem(key, text, source string) {
	l.problems = append(l.problems, Problem{key, text, source})
}

// check looks at the whole. A key whose text could not be read still has an
// older value, which need not be judged.
func (l *loader[C]) check() {
	unread := slices.Clone(l.problems)
	for _, p := range l.Check(&l.cfg, l.readFile) {
		if !slices.ContainsFunc(unread, func(q Problem) bool { return q.Key == p.Key && p.Key != "" }) {
			l.problems = append(l.problems, p)
		}
	}
}

// filePath returns the file to read and whether it may be absent.
func (l *loader[C]) filePath(flags []string) (string, bool) {
	if n := len(flags); n > 0 {
		l.sources[flagConfig] = "flag --config"
		return flags[n-1], false
	}
	if p := l.getenv(l.env(flagConfig)); p != "" {
		l.sources[flagConfig] = "env " + l.env(flagConfig)
		return p, false
	}
	return l.File, true
}

// environment applies the variables. Lists are separated by commas, pairs by
// semicolons: PUSHD_KNOB="queue.messages_max=1,024; tap.on=off".
func (l *loader[C]) environment() {
	l.layer = LayerVariable
	for i := range l.Keys {
		k := &l.Keys[i]
		if s := l.getenv(l.Env(k)); s != "" && !k.FlagOnly {
			l.splitAndSet(k, []string{s}, "env "+l.Env(k))
		}
	}
	if l.Pairs == nil {
		return
	}
	name := l.env(l.Pairs.Flag)
	for s := range strings.SplitSeq(l.getenv(name), ";") {
		if s = strings.TrimSpace(s); s != "" {
			l.assignment(s, "env "+name)
		}
	}
}

func (l *loader[C]) flags(given map[string][]string) {
	l.layer = LayerFlag
	for i := range l.Keys {
		k := &l.Keys[i]
		texts, ok := given[k.Flag]
		if !ok {
			continue
		}
		if !k.Value.isList() {
			texts = texts[len(texts)-1:] // the last one wins, as everywhere
		}
		l.splitAndSet(k, texts, "flag "+dashes(k.Flag))
	}
	if l.Pairs == nil {
		return
	}
	for _, s := range given[l.Pairs.Flag] {
		l.assignment(s, "flag --"+l.Pairs.Flag)
	}
}

// splitAndSet applies the texts of a variable or a flag, each of which may hold several entries of a list.
func (l *loader[C]) splitAndSet(k *Key[C], texts []string, source string) {
	var entries []string
	for _, text := range texts {
		if err := k.Value.checkList(text); err != nil {
			l.problem(k.Name, err.Error(), source)
			return
		}
		entries = append(entries, k.Value.split(text)...)
	}
	l.set(k, entries, source)
}

func (l *loader[C]) set(k *Key[C], texts []string, source string) {
	l.sources[k.Name] = source
	l.trace(k.Name, texts, source)
	if err := k.Value.set(&l.cfg, texts); err != nil {
		l.problem(k.Name, err.Error(), source)
	}
}

func (l *loader[C]) assignment(s, source string) {
	name, text, ok := strings.Cut(s, "=")
	if !ok {
		l.problem(l.Pairs.Table, "\""+s+"\" is not an assignment: write NAME=VALUE", source)
		return
	}
	l.pair(clean(name), clean(text), source)
}

func (p *Pairs[C]) key(name string) string {
	if p.Key == nil {
		return name
	}
	return p.Key(name)
}

func (l *loader[C]) pair(name, text, source string) {
	key := l.Pairs.key(name)
	if key == "" && name != "" {
		return
	}
	name = key
	l.Pairs.Map(&l.cfg)[name] = text
	l.sources[l.Pairs.Table+"."+name] = source
	l.trace(l.Pairs.Table+"."+name, []string{text}, source)
}

// clean takes off what a value brings along from Windows and from env files: a
// byte order mark, blanks, the CR of its line, a pair of quotes.
func clean(s string) string {
	s = strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(s), "\ufeff"))
	if n := len(s); n > 1 && (s[0] == '"' || s[0] == '\'') && s[n-1] == s[0] {
		s = s[1 : n-1]
	}
	return s
}

// flagTexts collects what was given for one flag, to be applied after the
// weaker sources.
type flagTexts struct {
	texts  []string
	toggle bool
}

func (f *flagTexts) String() string     { return "" }
func (f *flagTexts) Set(s string) error { f.texts = append(f.texts, clean(s)); return nil }
func (f *flagTexts) IsBoolFlag() bool   { return f.toggle }

const flagConfig = "config"

// parseFlags returns the texts by flag name. flag.ErrHelp means help was asked
// for; other errors are sentences.
func (p *Program[C]) parseFlags(args []string) (map[string][]string, error) {
	set := flag.NewFlagSet(p.Name, flag.ContinueOnError)
	set.SetOutput(io.Discard)
	given := map[string]*flagTexts{flagConfig: {}}
	if p.Pairs != nil {
		given[p.Pairs.Flag] = &flagTexts{}
	}
	for _, k := range p.Keys {
		given[k.Flag] = &flagTexts{toggle: k.Value.toggle}
	}
	names := make([]string, 0, len(given))
	for name, texts := range given {
		set.Var(texts, name, "")
		names = append(names, name)
	}
	if err := set.Parse(args); err != nil {
		if name, ok := strings.CutPrefix(err.Error(), "flag provided but not defined: -"); ok {
			return nil, p.unknownFlag(strings.TrimLeft(name, "-"), names)
		}
		return nil, err
	}
	if set.NArg() > 0 {
		return nil, fmt.Errorf("%q is not a flag: %s; %s lists all flags", set.Arg(0), p.Usage, p.hint())
	}
	out := map[string][]string{}
	for name, texts := range given {
		if texts.texts != nil {
			out[name] = texts.texts
		}
	}
	return out, nil
}

func (p *Program[C]) unknownFlag(name string, names []string) error {
	msg := fmt.Sprintf("there is no flag --%s", name)
	if near := knob.Closest(name, names); near != "" {
		return fmt.Errorf("%s; did you mean --%s?", msg, near)
	}
	return fmt.Errorf("%s; %s lists all flags", msg, p.hint())
}
