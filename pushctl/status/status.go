// Package status has the commands that judge a whole fleet.
package status

import (
	"context"
	"errors"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Status shows what is wrong with a fleet.
func Status(e *app.Env) *cli.Command {
	every := &app.Seconds{}
	return &cli.Command{
		Name: "status", Category: "everyday", Usage: "show who is affected by the fleet's problems, and why",
		UsageText: "pushctl status [-w [SECONDS]]\npushctl status ack [APP]",
		Description: `This command queries the keepers (the control plane) and all registered nodes. On a host of the fleet, root needs no context. With --node, it queries only the given nodes. It first says which users are not served, since when and why, and then lists the other problems. A change without evidence of harm is a notice. If the keepers are unreachable, pushctl uses the last cached node list.

The exit code is 0 for a healthy fleet, 1 if there is a problem, and 3 if no problem was found but part of the fleet could not be checked.

  pushctl status
  pushctl status -w 5
  pushctl status -o json | jq .problems`,
		Flags:       []cli.Flag{app.WatchFlag(every), &cli.StringFlag{Name: "root", Usage: "use the host that was set up with --root `DIR`"}},
		Subcommands: []*cli.Command{ack(e)},
		Action: e.On(0, 0, func(o *app.Options, c *cli.Context) error {
			return show(c.Context, o, c.String("root"), every.D, func(survey *app.Survey, v *health.View) (*app.View, string) {
				r := health.Judge(v)
				if len(r.Problems) > 0 {
					addChanges(c.Context, o, survey, v, r)
				}
				return app.One(r, func() []string { return table.Status(r, o.Wide(), o.Style) }), r.State
			})
		}),
	}
}

// show surveys the fleet once or repeatedly, and prints the result of judge. After a single survey
// the state that judge returns decides the exit code.
func show(ctx context.Context, o *app.Options, root string, every time.Duration, judge func(*app.Survey, *health.View) (view *app.View, state string)) error {
	open := o.Survey
	if root != "" {
		open = func() (*app.Survey, error) { return o.SurveyHost(root) }
	}
	survey, err := open()
	if err != nil {
		return err
	}
	defer survey.Close()
	var state string
	err = o.Show(ctx, every, func(ctx context.Context) (view *app.View, err error) {
		v, err := survey.Look(ctx)
		if err == nil {
			view, state = judge(survey, v)
		}
		return view, err
	})
	if err != nil || every > 0 {
		return err
	}
	return outcome(state)
}

// outcome turns a state that the screen has shown into an exit code.
func outcome(state string) error {
	switch state {
	case health.StateOK:
		return nil
	case health.StateUnknown:
		return app.Told(app.Partial(errors.New("part of the fleet could not be checked")))
	}
	return app.Told(errors.New("the fleet has problems"))
}
