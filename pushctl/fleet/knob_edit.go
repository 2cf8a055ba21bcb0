package fleet

import (
	"bufio"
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
	ks, err := f.Knobs(c.Context, f.Read)
	if err != nil {
		return err
	}
	last := lastChange(ks)
	ks = slices.DeleteFunc(ks, func(k keeperapi.KnobInfo) bool { return !strings.Contains(k.Name, c.Args().First()) })
	if len(ks) == 0 {
		return app.Usagef("knob edit: no knob name contains %q: see pushctl knob list", c.Args().First())
	}
	d := &draft{Fleet: f, ks: ks, have: lasting(ks)}
	if err := d.open(c.Context); err != nil {
		return err
	}
	if d.text == d.before {
		d.forget()
		return unchanged(f, last)
	}
	err = d.commit(c, last, ask)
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
	ks     []keeperapi.KnobInfo
	have   knobFile
	dir    string
	before string
	text   string
}

func (d *draft) path() string { return filepath.Join(d.dir, "knobs.toml") }

// open writes the text, has it edited and reads it back.
func (d *draft) open(ctx context.Context) error {
	var err error
	if d.dir, err = os.MkdirTemp("", "pushctl-"); err != nil {
		return err
	}
	d.before = editText(d.ks, d.have, d.Now)
	if err := os.WriteFile(d.path(), []byte(d.before), 0o600); err != nil {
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
func (d *draft) commit(c *cli.Context, last uint64, ask keeperapi.Ask) error {
	want, err := decodeKnobs(d.text)
	if err != nil {
		return err
	}
	as := d.have.changes(want, true)
	if err := errors.Join(notByAccident(want, as), fewEnough(as)); err != nil {
		return err
	}
	if len(as) == 0 {
		return unchanged(d.Fleet, last)
	}
	if d.ForPeople() {
		for _, l := range table.Deltas("change", deltasOf(as, d.have, d.ks), d.Style) {
			fmt.Fprintln(d.Out, l)
		}
	}
	if ask.Why == "" && !ask.DryRun {
		if ask.Why, err = d.reason(); err != nil {
			return err
		}
	}
	t := keeperapi.Txn{Changes: as, IfRev: &last}
	if given := ifRev(c); given != nil {
		t.IfRev = given
	}
	a, err := app.AskWithNode(c.Context, d.Fleet, func() (*keeperapi.Answer, error) {
		return d.Txn(c.Context, keeperapi.TxnRequest{Txn: t, Ask: ask})
	})
	return answer(d.Fleet, a, err, "")
}

// reason asks why; without a reason nothing is done.
func (d *draft) reason() (string, error) {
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
func editText(ks []keeperapi.KnobInfo, have knobFile, now func() time.Time) string {
	var b strings.Builder
	b.WriteString(`# Knob values by scope. Change, add or delete lines; the saved file is applied as
# one transaction. Deleting a line unsets its value. An unchanged file does nothing.
# Other scopes: ["app=shop"] for a label, ["node=gw-3"] for one node.
`)
	scopes := have.scopes()
	if !slices.Contains(scopes, keeperapi.Fleet) {
		scopes = append([]keeperapi.Scope{keeperapi.Fleet}, scopes...)
	}
	names := app.KnobNames(ks)
	slices.Sort(names)
	for _, s := range scopes {
		fmt.Fprintf(&b, "\n[%s]\n", tomlKey(string(s)))
		for i := range ks {
			editKnob(&b, &ks[i], s, have, names, now())
		}
	}
	return b.String()
}

// editKnob writes one knob of one scope with its comments.
func editKnob(b *strings.Builder, k *keeperapi.KnobInfo, s keeperapi.Scope, have knobFile, names []string, now time.Time) {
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
		value = k.Default
		b.WriteString("# ")
	}
	fmt.Fprintf(b, "%s = %s\n", knobKey(k.Name, names), tomlValue(value))
}
