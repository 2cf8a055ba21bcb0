package app

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/internal/text/textlist"
)

// NamesHelp describes the flags of NameFlags.
const NamesHelp = `A file has one name on each line, or is a JSON array or a spreadsheet's CSV; "-" is standard input. A name that looks misread, such as one with a byte order mark, is refused before anything is changed.`

// ExactFlag is the flag that CheckNames reads.
func ExactFlag() cli.Flag {
	return &cli.BoolFlag{Name: "exact", Usage: "take the names as they are, even if they look misread"}
}

// NameFlags returns the flags that Names reads: one for a file of each kind of name, such as "users", and their options.
func NameFlags(kinds ...string) []cli.Flag {
	var flags []cli.Flag
	for _, kind := range kinds {
		flags = append(flags, &cli.StringFlag{Name: kind + "-file", Usage: "read the " + kind + " from `FILE`"})
	}
	return append(flags, &cli.StringFlag{Name: "column", Usage: "read the file's column with the heading `NAME`"}, ExactFlag())
}

// Names returns the names that the command line has given, or else those in the file of a kind. It refuses a misread
// name, because a command would succeed on that name and miss the intended one.
func (o *Options) Names(c *cli.Context, kind string, given []string) ([]string, error) {
	flag := kind + "-file"
	switch {
	case c.IsSet(flag) == (len(given) > 0):
		return nil, Usagef("%s: give the %s either on the command line or with --%s: %s", Short(c.Command), kind, flag, useOf(c.Command))
	case len(given) > 0 && c.IsSet("column"):
		return nil, Usagef("%s: --column needs --%s", Short(c.Command), flag)
	case len(given) > 0:
		return given, checkNames(c, given)
	}
	text, err := textfile.ReadTextArgument(c.String(flag), o.In, textfile.BytesMax)
	if err != nil {
		return nil, err
	}
	names, err := textlist.Names(string(text), c.String("column"), c.Bool("exact"))
	if err != nil {
		return nil, Usagef("%s: %w", c.String(flag), err)
	}
	return names, nil
}

// CheckNames refuses a misread name in those of the flags that are set.
func CheckNames(c *cli.Context, flags ...string) error {
	var names []string
	for _, flag := range flags {
		if c.IsSet(flag) {
			names = append(names, c.String(flag))
		}
	}
	return checkNames(c, names)
}

func checkNames(c *cli.Context, names []string) error {
	for _, name := range names {
		if err := textlist.CheckName(name, c.Bool("exact")); err != nil {
			return Usagef("%s: %w", Short(c.Command), err)
		}
	}
	return nil
}

// StoppedAt describes an error that has ended the work on a list after some of its names.
func StoppedAt(done int, names []string, err error) error {
	if done == 0 {
		return err
	}
	return Partial(fmt.Errorf("stopped at %q, after %d of %d names; it is safe to repeat the command: %w", names[done], done, len(names), err))
}
