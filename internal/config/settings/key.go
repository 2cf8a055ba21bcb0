package settings

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"

	"github.com/pushfleet/pushfleet/internal/text/textlist"
)

// Key is the one declaration of a setting.
type Key[C any] struct {
	Name  string // path in the file
	Flag  string // Group derives it from Name; the variable is derived from it
	Group string // heading in the help
	Arg   string // placeholder in the help
	Help  string
	Value Value[C] // its type, and its field in a C

	Default string                                  // as a flag would give it
	Local   func(getenv func(string) string) string // returns a default that depends on the machine
	Sample  string                                  // stands in sample files for such a default

	Live     bool   // the keepers can set it for a running fleet; otherwise it applies when the program starts
	Common   bool   // all nodes of a fleet should have the same value
	Item     string // the configuration item that replaces it while that is set
	FlagOnly bool   // it says what to do this once, so the file and the environment cannot set it
}

// Group puts keys under one heading, and gives each the flag of its name unless it has another.
func Group[C any](heading string, keys []Key[C]) []Key[C] {
	dashed := strings.NewReplacer(".", "-", "_", "-")
	for i, k := range keys {
		keys[i].Group, keys[i].Flag = heading, cmp.Or(k.Flag, dashed.Replace(k.Name))
	}
	return keys
}

// Defaults returns a C in which each key has its default. It panics on an invalid one.
func Defaults[C any](keys []Key[C], getenv func(string) string) (c C) {
	for _, k := range keys {
		text := k.Default
		if k.Local != nil {
			text = k.Local(getenv)
		}
		if text == "" && !k.Value.isList() {
			continue
		}
		if err := k.Value.set(&c, k.Value.split(text)); err != nil {
			panic("the default of " + k.Name + ": " + err.Error())
		}
	}
	return c
}

// InRuntimeDir is a Key.Local for a socket; see RuntimeDir.
func InRuntimeDir(program, file string) func(func(string) string) string {
	return func(getenv func(string) string) string {
		return filepath.Join(RuntimeDir(getenv, os.Geteuid(), program), file)
	}
}

// InStateDir is a Key.Local; see StateDir.
func InStateDir(program string) func(func(string) string) string {
	return func(getenv func(string) string) string { return StateDir(getenv, os.Geteuid(), program) }
}

// NamedAfterHost is a Key.Local; see HostName.
func NamedAfterHost(otherwise string) func(func(string) string) string {
	return func(func(string) string) string { return HostName(otherwise) }
}

// Variable returns the name of the key's environment variable in a program.
func (k *Key[C]) Variable(program string) string { return variableForm(program + "_" + k.Flag) }

// Describe returns the help, and says if the key applies live.
func (k *Key[C]) Describe() string {
	if k.Live {
		return k.Help + " (live)"
	}
	return k.Help
}

// Check returns what is wrong with a value from a TOML file.
func (k *Key[C]) Check(v any) error {
	texts, err := k.entries(v)
	if err != nil {
		return err
	}
	return cmp.Or(k.checkList(v), k.Value.set(new(C), texts))
}

// entries returns the texts of a value from a TOML file.
func (k *Key[C]) entries(v any) ([]string, error) {
	texts, err := textsOf(v)
	if _, isArray := v.([]any); err == nil && k.Value.isList() && !isArray && (k.Value.literal == nil || !k.Value.literal(texts[0])) {
		return textlist.SplitAtCommas(texts[0]), nil
	}
	return texts, err
}

// checkList checks a list of a file as it was written. Quotes delimit an entry there, so its blanks separate nothing:
// "/disk #2/cert.pem" is one path.
func (k *Key[C]) checkList(v any) error {
	texts, err := textsOf(v)
	if !k.Value.isList() || err != nil { // the key is absent, or entries reports the error
		return nil
	}
	if _, isString := v.(string); isString {
		return textlist.CheckAtCommas(texts[0])
	}
	return textlist.Check(textlist.Join(texts))
}

// Within makes the keys of a C those of a D that holds one.
func Within[D, C any](keys []Key[C], of func(*D) *C) []Key[D] {
	out := make([]Key[D], len(keys))
	for i, k := range keys {
		v := k.Value
		out[i] = Key[D]{Name: k.Name, Flag: k.Flag, Group: k.Group, Arg: k.Arg, Help: k.Help, FlagOnly: k.FlagOnly, Sample: k.Sample,
			Default: k.Default, Local: k.Local, Live: k.Live, Common: k.Common, Item: k.Item,
			Value: Value[D]{literal: v.literal, toggle: v.toggle, whole: v.whole, words: v.words,
				set: func(d *D, texts []string) error { return v.set(of(d), texts) },
				get: func(d *D) string { return v.get(of(d)) }}}
		if v.isList() {
			out[i].Value.entries = func(d *D) []string { return v.entries(of(d)) }
		}
	}
	return out
}

// LogKeys are the keys of the log, the same for every program.
func LogKeys[C any](level, format func(*C) *string) []Key[C] {
	return Group("Log", []Key[C]{
		{Name: "log.level", Default: "info", Arg: "LEVEL", Help: "debug, info, warn or error", Value: Choice(level, "debug", "info", "warn", "error")},
		{Name: "log.format", Default: "text", Arg: "FORMAT", Help: "text or json", Value: Choice(format, "text", "json")},
	})
}
