package app

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/charmbracelet/x/ansi"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

// WatchFlag is -w. A command with this flag also gets --for.
func WatchFlag(every *Seconds) cli.Flag {
	return &cli.GenericFlag{Name: "watch", Aliases: []string{"w"}, Usage: "refresh the output at an interval of `SECONDS` (default: 1)", Value: every}
}

// limitWatch adds --for to a command that has -w. --for alone implies -w.
func limitWatch(command *cli.Command) {
	if !slices.Contains(flagNames(command.Flags), "watch") {
		return
	}
	command.Flags = append(command.Flags, &cli.GenericFlag{Name: "for", Usage: "watch, and stop after `TIME`", Value: &Span{}})
	run := command.Action
	command.Action = func(c *cli.Context) error {
		if c.IsSet("for") && !c.IsSet("watch") {
			err := c.Set("watch", "1")
			if err != nil {
				return err
			}
		}
		return run(c)
	}
}

// look asks the nodes once. It may return both a view, of the nodes that
// answered, and an error about the others.
type look func(context.Context) (*View, error)

// Show looks once, or with every above 0 again and again until ctx or --for ends. On a
// terminal the screen is then redrawn in place, elsewhere each look follows the
// one before. A node that stops answering is named and asked again; only if the
// very first look fails is there nothing to wait for.
func (o *Options) Show(ctx context.Context, every time.Duration, f look) error {
	v, err := f(ctx)
	if v == nil {
		return err
	}
	if every <= 0 {
		return cmp.Or(o.Print(v), err)
	}
	ctx, cancel := Within(ctx, o.For) // after the first look, so that there is always a result
	defer cancel()
	show := o.append()
	if o.Terminal && o.ForPeople() {
		sc := &Screen{W: o.Out, Size: o.Size}
		defer sc.Close()
		last := v // stays in sight while nobody answers
		show = func(v *View, err error) error {
			if v != nil {
				last = v
			}
			return sc.Draw(o.screenLines(last, v == nil), o.errorLines(err)...)
		}
	}
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		if err := show(v, err); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if v, err = f(ctx); ctx.Err() != nil {
			return nil
		}
	}
}

// append shows looks one after another; errors go to the other stream.
func (o *Options) append() func(*View, error) error {
	print := o.Printer()
	said := ""
	return func(v *View, err error) error {
		if err != nil && err.Error() != said {
			fmt.Fprintf(o.Err, "pushctl: %v; retrying\n", err)
		}
		if said = ""; err != nil {
			said = err.Error()
		}
		if v == nil {
			return nil
		}
		return print(v)
	}
}

// screenLines are those of a view, faint when it is an old one.
func (o *Options) screenLines(v *View, old bool) []string {
	lines := v.Lines()
	if old {
		for i, l := range lines {
			lines[i] = o.Style.Apply(table.Faint, ansi.Strip(l))
		}
	}
	return lines
}

// errorLines returns a paragraph about the failure of a look, or nil.
func (o *Options) errorLines(err error) (lines []string) {
	if err != nil {
		lines = append(lines, "")
		for l := range strings.SplitSeq(err.Error()+"; retrying", "\n") {
			lines = append(lines, o.Style.Apply(table.Bad, l))
		}
	}
	return lines
}

// Screen redraws lines in place: home, overwrite, erase what is left, in one
// write, so that nothing flickers. Lines are cut to the terminal's width, and it
// is told how many do not fit its height.
type Screen struct {
	W     io.Writer
	Size  func() (w, h int)
	begun bool
}

// Draw shows a view and a footer in place of the last ones.
func (s *Screen) Draw(view []string, footer ...string) error {
	w, h := s.Size()
	lines := fitHeight(view, footer, h-1) // the cursor takes a line
	var b strings.Builder
	if !s.begun {
		b.WriteString("\x1b[?25l\x1b[2J") // hide the cursor, clear
		s.begun = true
	}
	b.WriteString("\x1b[H")
	for _, l := range lines {
		l = escapeScreen(l)
		if w > 0 {
			l = ansi.Truncate(l, w, "…")
		}
		// Erased before it is written: behind a line that fills the width the
		// cursor still stands on its last letter.
		b.WriteString("\x1b[K" + l + "\r\n")
	}
	b.WriteString("\x1b[J")
	_, err := io.WriteString(s.W, b.String())
	return err
}

// fitHeight joins a view and a footer in at most height lines. The last paragraph of a view says what to do next, so
// the lines before it are left out instead, unless that paragraph and the footer need over half of the screen.
func fitHeight(view, footer []string, height int) []string {
	lines := slices.Concat(view, footer)
	if len(lines) <= height || height < 1 {
		return lines
	}
	kept := min(len(footer), height/2)
	for i, line := range slices.Backward(view) {
		if end := len(lines) - i; line == "" && end <= (height+1)/2 {
			kept = end
			break
		}
	}
	top := height - kept - 1
	more := fmt.Sprintf("… %d more lines do not fit in this terminal", len(lines)-top-kept)
	return slices.Concat(lines[:top], []string{more}, lines[len(lines)-kept:])
}

// Close gives the cursor back.
func (s *Screen) Close() {
	if s.begun {
		io.WriteString(s.W, "\x1b[?25h")
	}
}
