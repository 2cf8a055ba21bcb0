package app

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/urfave/cli/v2"
)

// Choice is the value of a flag that is one of some words.
type Choice struct {
	value string
	Of    []string
	Free  bool // they are examples: others are taken too
}

// ChoiceFlag is a flag whose value is one of some words.
func ChoiceFlag(name, usage, value string, of []string, aliases ...string) cli.Flag {
	return &cli.GenericFlag{Name: name, Aliases: aliases, Usage: usage, Value: &Choice{value: value, Of: of}}
}

// Set takes one of the words, or nothing.
func (c *Choice) Set(text string) error {
	if c.value = text; c.Free {
		return nil
	}
	return OneOf(text, c.Of)
}

func (c *Choice) String() string {
	if c == nil {
		return ""
	}
	return c.value
}

// Get implements flag.Getter.
func (c *Choice) Get() any { return c.value }

// OneOf refuses what is not among some words; empty is fine.
func OneOf(value string, of []string) error {
	if value == "" || slices.Contains(of, value) {
		return nil
	}
	if best := knob.Closest(value, of); best != "" && len(value) > 2 {
		return fmt.Errorf("did you mean %s?", best)
	}
	return fmt.Errorf("expected one of %s", strings.Join(of, ", "))
}

// Seconds is the value of -w: seconds as a number or a duration, one second
// when left out.
type Seconds struct{ D time.Duration }

// Set reads 2, 0.5 or 500ms.
func (s *Seconds) Set(text string) error {
	d, err := quantity.Seconds(text)
	if err != nil {
		return err
	}
	if d < 100*time.Millisecond {
		return errors.New("expected at least 0.1 seconds")
	}
	s.D = d
	return nil
}

func (s *Seconds) String() string {
	if s == nil || s.D == 0 {
		return ""
	}
	return s.D.String()
}

// Missing implements optional.
func (s *Seconds) Missing(next string) (string, bool) {
	return "1", next == "" || quantity.Length(next) < len(next)
}

// Span is the value of a flag that is a time above zero: 90d, 1d12h, 10m.
type Span struct{ D time.Duration }

// Set reads what knobs do.
func (s *Span) Set(text string) error {
	d, err := quantity.Duration(text)
	if err != nil {
		return err
	}
	if d <= 0 {
		return errSpan
	}
	s.D = d
	return nil
}

var errSpan = errors.New("expected a positive duration, for example 10m, 12h or 90d")

func (s *Span) String() string {
	if s == nil || s.D == 0 {
		return ""
	}
	return s.D.String()
}

// badValue tells what a flag takes instead of what its parser calls it.
func badValue(c *cli.Context, err error) error {
	m := regexp.MustCompile(`^invalid value ("(?:[^"\\]|\\.)*") for flag -(\S+): (.*)$`).FindStringSubmatch(err.Error())
	if m == nil {
		return Usagef("%s: %w", Short(c.Command), err)
	}
	value, name, why := m[1], m[2], m[3]
	if plain, err := strconv.Unquote(value); err == nil && plain != "" {
		value = plain
	}
	if why == "parse error" || why == "value out of range" {
		why = wanted(FlagOf(c, name))
	}
	return Usagef("%s%s %s: %s", commandPrefix(c), dashed(name), value, why)
}

func commandPrefix(c *cli.Context) string {
	if name := Short(c.Command); name != c.App.Name {
		return name + ": "
	}
	return ""
}

// FlagOf finds a flag from the command outwards, nil for none.
func FlagOf(c *cli.Context, name string) cli.Flag {
	flags := c.App.Flags
	if c.Command != nil {
		flags = slices.Concat(c.Command.Flags, flags)
	}
	for _, f := range flags {
		if slices.Contains(f.Names(), name) {
			return f
		}
	}
	return nil
}

// wanted is the form of a flag's value.
func wanted(f cli.Flag) string {
	if _, ok := f.(*cli.Uint64Flag); ok {
		return "expected a whole number, 0 or greater"
	}
	return "invalid value: see --help"
}

// WholeFlag is an integer flag that takes the units of a dimension, such as 64KiB.
type WholeFlag struct {
	*cli.IntFlag
	Dimension quantity.Dimension
}

// SizeFlag is a WholeFlag for a number of bytes.
func SizeFlag(name, usage string, value int) cli.Flag {
	return WholeFlag{&cli.IntFlag{Name: name, Usage: usage, Value: value}, quantity.Size}
}

// plainValue reads the value of a numeric flag as a quantity, and returns it in the form that package flag reads.
func plainValue(f cli.Flag, text string) (string, error) {
	switch f := f.(type) {
	case *cli.DurationFlag:
		d, err := quantity.Duration(text)
		return d.String(), err
	case WholeFlag:
		return plainWhole(text, f.Dimension)
	case *cli.IntFlag, *cli.Int64Flag, *cli.Uint64Flag:
		return plainWhole(text, quantity.Count)
	}
	return text, nil
}

func plainWhole(text string, d quantity.Dimension) (string, error) {
	n, err := quantity.Whole(text, d)
	if err == nil {
		return strconv.FormatInt(n, 10), nil
	}
	if _, notGo := strconv.ParseUint(text, 0, 64); notGo == nil { // A seed may be hexadecimal, or have 64 bits.
		return text, nil
	}
	return "", err
}

// ParseRate reads a rate in events per second. The word max is 0.
func ParseRate(text string) (float64, error) {
	if text == "max" {
		return 0, nil
	}
	q, err := quantity.Parse(text, quantity.Rate)
	if err != nil {
		return 0, fmt.Errorf("rate %q %w", text, err)
	}
	rate := q.Float()
	if rate <= 0 || rate >= 1e12 {
		return 0, fmt.Errorf("rate %q is out of range: expected a positive rate such as 1000/s", text)
	}
	return rate, nil
}

// ParseMaxCPU reads the value of --max-cpu (2%, 2 % or 0.02) as a share of 0 to 1.
func ParseMaxCPU(text string) (float64, error) {
	share, err := quantity.Share(text)
	if err != nil {
		return 0, Usagef("--max-cpu %s: expected 0%% to 100%%, for example 2%%", text)
	}
	return share, nil
}
