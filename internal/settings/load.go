package settings

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/pushfleet/pushfleet/internal/knob"
	"github.com/pushfleet/pushfleet/internal/textfile"
	"github.com/pushfleet/pushfleet/internal/textlist"
	"github.com/pushfleet/pushfleet/internal/tomltext"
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
	name = l.Pairs.key(name)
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

// keysMax is far above the number of settings. It limits the time that suggestions for unknown keys can take.
const keysMax = 10_000

// file reads the TOML file. Only the default file may be absent.
func (l *loader[C]) file(path string, optional bool) {
	data, err := textfile.ReadWith(l.readFile, path)
	if err != nil {
		if !optional || !errors.Is(err, fs.ErrNotExist) {
			l.problem(flagConfig, err.Error(), l.sources.Source(flagConfig))
		}
		return
	}
	var tree map[string]any
	if _, err := tomltext.Decode(data, &tree); err != nil {
		l.problem("", tomlError(err), path)
		return
	}
	if err := CheckFormat(tree["format"]); err != nil {
		l.problem("", err.Error(), path)
		return
	}
	delete(tree, "format")
	leaves := map[string]any{}
	flatten(leaves, "", tree)
	if len(leaves) > keysMax {
		l.problem("", fmt.Sprintf("the file has more than %d keys", keysMax), path)
		return
	}
	lines := keyLines(data)
	for _, name := range slices.Sorted(maps.Keys(leaves)) {
		v := leaves[name]
		if number, ok := v.(float64); ok {
			v = written(data, name, number)
		}
		l.leaf(name, v, fmt.Sprintf("%s:%d", path, lines[name]))
	}
	l.checkFileLists(leaves)
}

// checkFileLists checks the lists of a file as they were written. Quotes delimit an entry there, so its blanks
// separate nothing: "/disk #2/cert.pem" is one path.
func (l *loader[C]) checkFileLists(leaves map[string]any) {
	for _, k := range l.Keys {
		if !k.Value.isList() {
			continue
		}
		texts, _ := textsOf(leaves[k.Name]) // leaf has reported a value of the wrong type
		err := textlist.Check(textlist.Join(texts))
		if _, isString := leaves[k.Name].(string); isString {
			err = textlist.CheckAtCommas(texts[0])
		}
		if err != nil {
			l.problem(k.Name, err.Error(), l.sources.Source(k.Name))
		}
	}
}

// overlay applies Program.Overlay to the keys that no variable or flag has set.
func (l *loader[C]) overlay() {
	if l.Overlay == nil {
		return
	}
	l.layer = LayerOverlay
	text, source := l.Overlay(&l.cfg, l.readFile)
	var tree map[string]any
	if _, err := tomltext.Decode(text, &tree); err != nil {
		l.problem("", tomlError(err), source)
		return
	}
	leaves := map[string]any{}
	flatten(leaves, "", tree)
	for _, name := range slices.Sorted(maps.Keys(leaves)) {
		if !l.sources.overridesFile(name) {
			l.leaf(name, leaves[name], source)
			continue
		}
		texts, _ := textsOf(leaves[name]) // the value has no effect
		l.trace(name, texts, source)
	}
}

// Format is the newest form that this build reads of the TOML files that people
// write: configurations, contexts of pushctl, exported knobs.
const Format = 1

// CheckFormat judges the "format = 1" that such a file may begin with; nil is none.
func CheckFormat(v any) error {
	if n, ok := v.(int64); v != nil && (!ok || n < 1 || n > Format) {
		return fmt.Errorf("the file has format %v, but this version supports only up to %d: upgrade to the version that it was written for", v, Format)
	}
	return nil
}

func tomlError(err error) string {
	if p, ok := errors.AsType[toml.ParseError](err); ok {
		return fmt.Sprintf("line %d: %s", p.Position.Line, p.Message)
	}
	return err.Error()
}

// leaf applies one "name = value" of the file.
func (l *loader[C]) leaf(name string, v any, source string) {
	texts, err := textsOf(v)
	if err != nil {
		l.problem(name, err.Error(), source)
		return
	}
	_, isArray := v.([]any)
	if l.Pairs != nil {
		if pair, ok := strings.CutPrefix(name, l.Pairs.Table+"."); ok {
			if first, twice := l.sources[l.Pairs.Table+"."+l.Pairs.key(pair)]; twice {
				l.problem(name, "is already set under its other name at "+first+": remove one of the two", source)
			}
			if isArray {
				texts = []string{textlist.Join(texts)}
			}
			l.pair(pair, texts[0], source)
			return
		}
	}
	for i := range l.Keys {
		if k := &l.Keys[i]; k.Name == name && !k.FlagOnly {
			if k.Value.isList() && !k.Value.literal && !isArray {
				texts = textlist.SplitAtCommas(texts[0])
			}
			l.set(k, texts, source)
			return
		}
	}
	l.problem("", fmt.Sprintf("there is no key %q%s", name, l.didYouMean(name)), source)
}

func (l *loader[C]) didYouMean(name string) string {
	var names []string
	for _, k := range l.Keys {
		if k.FlagOnly {
			continue
		}
		names = append(names, k.Name)
		if strings.HasPrefix(k.Name, name+".") { // auth = "jwt" for auth.mode
			return "; did you mean " + k.Name + "?"
		}
	}
	if near := knob.Closest(name, names); near != "" {
		return "; did you mean " + near + "?"
	}
	return "; " + l.hint() + " lists them all"
}

// flatten turns nested tables into dotted names.
func flatten(into map[string]any, prefix string, tree map[string]any) {
	for k, v := range tree {
		if sub, ok := v.(map[string]any); ok {
			flatten(into, prefix+k+".", sub)
			continue
		}
		into[prefix+k] = v
	}
}

func textsOf(v any) ([]string, error) {
	switch v := v.(type) {
	case string:
		return []string{clean(v)}, nil
	case int64, bool:
		return []string{fmt.Sprint(v)}, nil
	case []any:
		texts := []string{}
		for _, item := range v {
			s, ok := item.(string)
			if !ok {
				return nil, fmt.Errorf("expected a list of strings, not %v", item)
			}
			texts = append(texts, clean(s))
		}
		return texts, nil
	}
	return nil, fmt.Errorf("a value of type %T is not allowed here", v)
}

// written returns a number as the file has it where that matters: what reads the
// value refuses 10.000, of which TOML only leaves 10.
func written(data []byte, name string, number float64) string {
	last := name[strings.LastIndexByte(name, '.')+1:]
	form := regexp.MustCompile(`\b` + regexp.QuoteMeta(last) + `["']?[ \t]*=[ \t]*([-+]?[0-9]+\.[0-9]{3})(?:[^0-9_eE]|$)`)
	for _, m := range form.FindAllSubmatch(data, -1) {
		if v, err := strconv.ParseFloat(string(m[1]), 64); err == nil && v == number {
			return string(m[1])
		}
	}
	return fmt.Sprint(number)
}

// keyLines finds the line that sets each dotted name. It omits keys written in a way
// that this simple reader does not follow (multi-line and inline tables).
func keyLines(data []byte) map[string]int {
	found := map[string]int{}
	table := ""
	lines := bufio.NewScanner(bytes.NewReader(data))
	for n := 1; lines.Scan(); n++ {
		line := strings.TrimSpace(lines.Text())
		if head, ok := strings.CutPrefix(line, "["); ok {
			head, _, _ = strings.Cut(head, "]")
			table = dotted(head) + "."
			continue
		}
		if left, _, ok := strings.Cut(line, "="); ok {
			name := strings.TrimPrefix(table+dotted(left), ".")
			found[name] = cmp.Or(found[name], n)
		}
	}
	return found
}

// dotted removes the blanks and quotes of a TOML key.
func dotted(key string) string {
	return strings.NewReplacer(" ", "", "\t", "", `"`, "", "'", "").Replace(key)
}
