package main

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// says runs a command line that asks nobody.
func says(t *testing.T, words ...string) string {
	t.Helper()
	var out, errs strings.Builder
	e := app.Blank()
	e.Out, e.Err = &out, &errs
	if code := app.Run(words, e, commands()...); code != 0 {
		t.Errorf("pushctl %s: exit %d: %s", strings.Join(words, " "), code, errs.String())
	}
	return out.String()
}

// each visits the commands that are shown, with the words that call them.
func each(f func(c *cli.Command, path []string)) {
	var below func(cs []*cli.Command, path []string)
	below = func(cs []*cli.Command, path []string) {
		for _, c := range cs {
			if !c.Hidden {
				own := append(path[:len(path):len(path)], c.Name)
				f(c, own)
				below(c.Subcommands, own)
			}
		}
	}
	for _, c := range commands() {
		below([]*cli.Command{c(app.Blank())}, nil)
	}
}

// Every command says what it does, how it is called, and shows an example that
// the parser accepts, within the width of a terminal.
func TestEveryCommandHasHelp(t *testing.T) {
	each(func(c *cli.Command, path []string) {
		name := strings.Join(path, " ")
		if c.Usage == "" || c.UsageText == "" {
			t.Errorf("%s: no usage", name)
		}
		if len(c.Usage)+14 > table.Columns {
			t.Errorf("%s: usage of %d characters", name, len(c.Usage))
		}
		examples := 0
		for l := range strings.SplitSeq(c.Description, "\n") {
			if rest, ok := strings.CutPrefix(l, "  pushctl "); ok {
				examples++
				rest, _, _ = strings.Cut(rest, " |") // jq has flags of its own
				says(t, append(strings.Fields(rest), "--help")...)
			}
		}
		if examples == 0 {
			t.Errorf("%s: no example", name)
		}
		if path[0] == "bench" { // loads are long to describe
			return
		}
		for l := range strings.SplitSeq(says(t, append([]string{"help"}, path...)...), "\n") {
			if table.Width(l) > table.Columns {
				t.Errorf("%s: %d columns: %s", name, table.Width(l), l)
			}
		}
	})
	for l := range strings.SplitSeq(says(t, "--help"), "\n") {
		if table.Width(l) > table.Columns {
			t.Errorf("%d columns: %s", table.Width(l), l)
		}
	}
}

// Every flag that is a time refuses what could be two of them, as knobs do.
func TestTimesHaveOneMeaning(t *testing.T) {
	seen := 0
	each(func(c *cli.Command, path []string) {
		for _, f := range c.Flags {
			if _, ok := f.(*cli.DurationFlag); !ok {
				g, ok := f.(*cli.GenericFlag)
				if !ok {
					continue
				}
				switch g.Value.(type) {
				case *app.Span, *app.Seconds:
				default:
					continue
				}
			}
			seen++
			var errs strings.Builder
			e := app.Blank()
			e.Err = &errs
			words := append(path[:len(path):len(path)], "--"+f.Names()[0]+"=10.000s")
			if code := app.Run(words, e, commands()...); code != app.ExitUsage || !strings.Contains(errs.String(), "10.000s: is ambiguous: write 10000 or 10") {
				t.Errorf("pushctl %s: exit %d: %s", strings.Join(words, " "), code, errs.String())
			}
		}
	})
	if seen < 20 {
		t.Errorf("only %d flags are times", seen)
	}
}
