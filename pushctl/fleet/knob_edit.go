package fleet

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/text/textfile"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/fleetfile"
	"github.com/pushfleet/pushfleet/pushctl/table"
	"github.com/urfave/cli/v2"
)

func knobEditCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "edit", Usage: "change several runtime settings in your text editor",
		UsageText: "pushctl knob edit [WORD] [--why TEXT]",
		Description: `This command opens the settings as a TOML file in the editor named by $VISUAL or $EDITOR. Comments in the file show the allowed ranges and the units. Your changes are committed as one transaction, unless someone else has changed the same settings in the meantime. Deleting a line unsets its value. If the change is rejected, your text is saved in a file.

  pushctl knob edit
  pushctl knob edit queue             only knobs whose name contains queue
  EDITOR='code --wait' pushctl knob edit --why 'tuning, INC-311'`,
		Flags:  changeFlags(),
		Action: e.OnFleet(0, 1, keeperapi.RoleOperate, knobEdit),
	}
}

func knobEdit(f *app.Fleet, c *cli.Context) error {
	ask, err := askOf(c)
	if err != nil {
		return err
	}
	s, err := fleetfile.ReadKnobs(c.Context, f.Client, f.Read)
	if err != nil {
		return err
	}
	shown := func(k keeperapi.KnobInfo) bool { return strings.Contains(k.Name, c.Args().First()) }
	d := &draft{Fleet: f, state: s}
	for i, k := range s.Knobs {
		if shown(k) {
			d.shown = append(d.shown, k)
		} else { // so that it does not count as deleted
			s.Knobs[i].Values = nil
		}
	}
	if len(d.shown) == 0 {
		return app.Usagef("knob edit: no knob name contains %q: see pushctl knob list", c.Args().First())
	}
	if err := d.open(c.Context); err != nil {
		return err
	}
	err = d.commit(c, ask)
	// Committed, though not yet applied everywhere: the text has done its work.
	if err == nil || app.ExitCode(err) == app.ExitPartial {
		d.forget()
		return err
	}
	return d.kept(c.Context, f.Advised(c.Context, err))
}

// draft is the text in the editor and where it lies.
type draft struct {
	*app.Fleet
	state *fleetfile.State
	shown []keeperapi.KnobInfo
	dir   string
	text  string
}

func (d *draft) path() string { return filepath.Join(d.dir, "knobs.toml") }

// open writes the text, has it edited and reads it back.
func (d *draft) open(ctx context.Context) error {
	var err error
	if d.dir, err = os.MkdirTemp("", "pushctl-"); err != nil {
		return err
	}
	if err := os.WriteFile(d.path(), []byte(editText(d.shown, d.Now())), 0o600); err != nil {
		d.forget()
		return err
	}
	if err := d.runEditor(); err != nil {
		return d.kept(ctx, err)
	}
	b, err := textfile.Read(d.path())
	d.text = string(b)
	return err
}

// runEditor starts what VISUAL or EDITOR says; both may have arguments. A
// ctrl-C is the editor's own, so it is not ended with us.
func (d *draft) runEditor() error {
	editor := d.Getenv("VISUAL")
	if editor == "" {
		editor = d.Getenv("EDITOR")
	}
	if editor == "" {
		editor = "vi"
	}
	cmd := exec.Command("sh", "-c", editor+` "$1"`, "sh", d.path())
	cmd.Stdin, cmd.Stdout, cmd.Stderr = d.In, d.Out, d.Err
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("editor %s: %w: choose another with EDITOR", editor, err)
	}
	return nil
}

func (d *draft) forget() {
	if err := os.RemoveAll(d.dir); err != nil {
		fmt.Fprintf(d.Err, "pushctl: %v\n", err)
	}
}

// kept says where the text is that came to nothing. Who interrupts hears it
// too, though of nothing else.
func (d *draft) kept(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		fmt.Fprintf(d.Err, "your edits are saved in %s\n", d.path())
		return ctx.Err()
	}
	hint := app.Next(err)
	if hint != "" {
		hint += "\n"
	}
	return app.Advise(fmt.Errorf("%w\n  your edits are saved in %s", err, d.path()),
		hint+"  retry             pushctl knob import "+d.path()+" --dry-run")
}

// commit puts what changed in force.
func (d *draft) commit(c *cli.Context, ask keeperapi.Ask) error {
	ch, want := change{ask: ask}, fleetfile.File{}
	err := want.Overlay(filepath.Base(d.path()), []byte(d.text))
	if err == nil {
		ch.file, err = fleetfile.Compare(d.state, want, fleetfile.Options{Prune: true})
	}
	if err == nil && len(ch.file.Knobs) > 0 && ask.Why == "" && !ask.DryRun {
		ch.ask.Why, err = d.reason(ch.file.Knobs)
	}
	if err != nil {
		return err
	}
	return ch.apply(d.Fleet, c)
}

// reason asks why; without a reason nothing is done.
func (d *draft) reason(changes []keeperapi.Assign) (string, error) {
	for _, a := range changes {
		fmt.Fprintln(d.Err, table.Safe(fleetfile.Place(a.Scope, a.Knob)+" → "+cmp.Or(a.Value, "unset")))
	}
	fmt.Fprint(d.Err, "reason (leave empty to cancel): ")
	line, err := bufio.NewReader(d.In).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	if line = strings.TrimSpace(line); line == "" {
		return "", errors.New("nothing was changed: no reason was given at the prompt or with --why")
	}
	return line, nil
}

// editText is what the editor shows: under [fleet] every knob, those that
// nobody has set behind a #, then the other scopes.
func editText(ks []keeperapi.KnobInfo, now time.Time) string {
	have := (&fleetfile.State{Knobs: ks}).File()
	var b strings.Builder
	b.WriteString(`# Knob values by scope. Change, add or delete lines; the saved file is applied as
# one transaction. Deleting a line unsets its value. An unchanged file does nothing.
# Other scopes: ["app=shop"] for a label, ["node=gw-3"] for one node.
`)
	scopes := have.Scopes()
	if !slices.Contains(scopes, keeperapi.Fleet) {
		scopes = append([]keeperapi.Scope{keeperapi.Fleet}, scopes...)
	}
	names := app.KnobNames(ks)
	slices.Sort(names)
	for _, s := range scopes {
		fmt.Fprintf(&b, "\n[%s]\n", fleetfile.Key(string(s)))
		for i := range ks {
			editKnob(&b, &ks[i], s, have, names, now)
		}
	}
	return b.String()
}

// editKnob writes one knob of one scope with its comments.
func editKnob(b *strings.Builder, k *keeperapi.KnobInfo, s keeperapi.Scope, have fleetfile.File, names []string, now time.Time) {
	value, set := have[s][k.Name]
	if !set && s != keeperapi.Fleet {
		return
	}
	if s == keeperapi.Fleet {
		b.WriteByte('\n')
		for _, l := range table.Block(table.Safe(k.Help), "# ") {
			b.WriteString(l + "\n")
		}
		for _, l := range table.Block(table.Declared(&k.Decl), "# ") {
			b.WriteString(l + "\n")
		}
	}
	if v := table.At(k, s); v != nil {
		for _, l := range table.Block(table.ValueFrom(v, now), "# ") {
			b.WriteString(l + "\n")
		}
	}
	if !set {
		value = fleetfile.KnobEntry(&k.Decl, k.Default)
		b.WriteString("# ")
	}
	fmt.Fprintf(b, "%s = %s\n", fleetfile.KnobKey(k.Name, names), value.Literal())
}
