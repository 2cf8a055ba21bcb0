package fleet

import (
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// rolloutFlags are the flags of every command that can start a rollout on the keepers.
func rolloutFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "guard", Usage: "make each node revert the change if the condition `EXPR` becomes false"},
		&cli.GenericFlag{Name: "plan", Usage: "roll out the change in `STEPS`, each a number or percentage of nodes, such as \"1,5%,25%,all\"", Value: &app.Choice{Of: []string{"1,5%,25%,all", "1,all"}, Free: true}},
		&cli.DurationFlag{Name: "soak", Usage: "wait `TIME` after each step of the plan (default: 1m)", Value: time.Minute},
		&cli.BoolFlag{Name: "intended", Usage: "make the change although it hurts users or would lock them out"},
	}
}

// rolloutOf reads rolloutFlags. plan is the value of --plan, or the command's default.
func rolloutOf(c *cli.Context, plan string, changes []keeperapi.Assign, ifRevision *uint64) keeperapi.RolloutStart {
	return keeperapi.RolloutStart{
		Changes:  changes,
		IfRev:    ifRevision,
		Steps:    planSteps(plan),
		SoakMS:   c.Duration("soak").Milliseconds(),
		Guard:    strings.TrimSpace(c.String("guard")),
		Intended: c.Bool("intended"),
	}
}

// emergencyFlags are the flags of every command that can override a freeze.
func emergencyFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "now", Usage: "make an emergency change without asking the nodes to check it, even if a setting is frozen or being rolled out; requires --all and --why"},
		&cli.BoolFlag{Name: "all", Usage: "with --now: change all nodes at once"},
	}
}
