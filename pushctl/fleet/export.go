package fleet

import (
	"fmt"
	"io"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/text/tomltext"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/fleetfile"
)

func configExportCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "export", Usage: "print the fleet's whole configuration as one TOML file",
		UsageText: "pushctl config export > fleet.toml",
		Description: `The file has the knobs, settings and items of each scope, the domains, and the names and rights of the API tokens. Secrets and certificates appear as references to files. The same configuration always gives the same text. Temporary values and unfinished rollouts are left out.

  pushctl config export > fleet.toml
  pushctl apply fleet.toml --check`,
		Action: e.OnFleet(0, 0, keeperapi.RoleAdmin, configExport),
	}
}

func configExport(f *app.Fleet, c *cli.Context) error {
	s, err := app.AskWithNode(c.Context, f, func() (*fleetfile.State, error) {
		s, err := fleetfile.Read(c.Context, f.Client, f.Read)
		if err == nil && len(s.Knobs) == 0 { // the file would lack their values
			err = &keeperapi.Error{Code: keeperapi.CodeUnknownKnob, Message: "no knobs are known because no node is connected; start a node, or see pushctl nodes"}
		}
		return s, err
	})
	if err != nil {
		return err
	}
	if s.Caller.Role != keeperapi.RoleAdmin {
		return &keeperapi.Error{Code: keeperapi.CodeRole, Message: fmt.Sprintf("your role is %s, but the file lists the API tokens, which needs admin", s.Caller.Role)}
	}
	text := "# The configuration of a fleet. Put in force: pushctl apply FILE --why TEXT\n\n" + s.File().Text()
	if f.ForPeople() {
		_, err = io.WriteString(f.Data(), text)
		return err
	}
	var doc map[string]any
	if _, err := tomltext.Decode([]byte(text), &doc); err != nil {
		return err
	}
	return f.Print(app.One(doc, nil))
}

func configSchemaCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "schema", Usage: "print the JSON Schema of that file, for editors",
		UsageText:   "pushctl config schema > fleet.schema.json",
		Description: "The schema has the knobs that the nodes declare.\n\n  pushctl config schema > fleet.schema.json",
		Action: e.OnFleet(0, 0, keeperapi.RoleRead, func(f *app.Fleet, c *cli.Context) error {
			knobs, err := f.Knobs(c.Context, f.Read)
			if err == nil {
				_, err = fmt.Fprintf(f.Data(), "%s\n", fleetfile.Schema(knobs).JSON())
			}
			return err
		}),
	}
}

func knobExportCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "export", Usage: "export the runtime settings as TOML, for version control",
		UsageText: "pushctl knob export > knobs.toml",
		Description: `This command is "pushctl config export" for the knobs alone.

  pushctl knob export > knobs.toml
  pushctl knob import knobs.toml --dry-run`,
		Action: e.OnFleet(0, 0, keeperapi.RoleRead, knobExport),
	}
}

func knobExport(f *app.Fleet, c *cli.Context) error {
	ks, err := f.Knobs(c.Context, f.Read)
	if err != nil {
		return err
	}
	s := &fleetfile.State{Knobs: ks}
	if !f.ForPeople() {
		return f.Print(&app.View{Docs: []any{s.Lasting()}, Rows: app.Anys(setRows(ks))})
	}
	_, err = io.WriteString(f.Data(), "# Values of knobs by scope. Put in force: pushctl knob import FILE --why TEXT\n\n"+s.File().Text())
	return err
}
