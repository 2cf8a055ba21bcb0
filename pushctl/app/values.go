package app

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/knob"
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
	d, err := parseSeconds(text)
	switch {
	case err != nil:
		err = errors.New("expected seconds, such as 2, 0.5 or 500ms")
	case d < 100*time.Millisecond:
		err = errors.New("expected at least 0.1 seconds")
	default:
		err = knob.OneMeaning(text, d.String())
	}
	s.D = d
	return err
}

func (s *Seconds) String() string {
	if s == nil || s.D == 0 {
		return ""
	}
	return s.D.String()
}

// Missing implements optional.
func (s *Seconds) Missing(next string) (string, bool) {
	_, err := parseSeconds(next)
	return "1", err != nil
}

func parseSeconds(text string) (time.Duration, error) {
	if v, err := strconv.ParseFloat(text, 64); err == nil {
		return time.Duration(v * float64(time.Second)), nil
	}
	return time.ParseDuration(text)
}

// Span is the value of a flag that is a time above zero: 90d, 1d12h, 10m.
type Span struct{ D time.Duration }

// Set reads what knobs do.
func (s *Span) Set(text string) error {
	d, err := knob.ParseDuration(text)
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
	switch f.(type) {
	case *cli.IntFlag, *cli.Int64Flag:
		return "expected a whole number"
	case *cli.UintFlag, *cli.Uint64Flag:
		return "expected a whole number, 0 or greater"
	case *cli.Float64Flag:
		return "expected a number"
	}
	return "invalid value: see --help"
}

// ParseRate reads 1000/s, 1000, 2.5k/s or max (which is 0), in events per second.
func ParseRate(s string) (float64, error) {
	if s == "max" {
		return 0, nil
	}
	text := strings.TrimSuffix(strings.TrimSpace(s), "/s")
	scale := 1.0
	if n, ok := strings.CutSuffix(text, "k"); ok {
		text, scale = n, 1000
	}
	v, err := strconv.ParseFloat(text, 64)
	if err != nil || !(v > 0 && v < 1e9) {
		return 0, fmt.Errorf("rate %q: expected a number per second such as 1000/s", s)
	}
	return v * scale, nil
}

// ParseMaxCPU reads the value of --max-cpu (2%, 2 % or 0.02) as a share of 0 to 1.
func ParseMaxCPU(text string) (float64, error) {
	s, percent := strings.CutSuffix(strings.TrimSpace(text), "%")
	v, err := strconv.ParseFloat(strings.TrimSpace(s), 64)
	if percent {
		v /= 100
	}
	if err != nil || !(v >= 0 && v <= 1) {
		return 0, Usagef("--max-cpu %s: expected 0%% to 100%%, for example 2%%", text)
	}
	return v, nil
}
