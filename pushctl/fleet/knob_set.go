package fleet

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// waitDefault is how long a change waits for nodes to have applied it.
const waitDefault = 5 * time.Second

func knobSetCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "set", Usage: "change runtime settings (knobs)",
		UsageText: "pushctl knob set NAME VALUE [NAME VALUE]… [--on SCOPE] [--for TIME]\n[--plan STEPS --soak TIME] [--guard EXPR] [--why TEXT] …",
		Description: `Write VALUE in the form that the setting expects, such as "256", "64KiB", "30s", "5%" or "drop-oldest". If you name several settings, they are changed in one transaction. The nodes check the change first; if any node rejects it, nothing changes. A limit that the open connections exceed needs --intended. Exit status 3 means that the change is committed, but some nodes have not applied it.

  pushctl knob set queue.messages_max 256 --why 'memory at peak, INC-311'
  pushctl knob set queue.bytes_max 64KiB --on node=gw-3 --for 10m
  pushctl knob set queue.messages_max 256 --plan 1,5%,25%,all --soak 1m
  pushctl knob set gc.percent 50 --plan 1,all --guard 'cpu.10s < 80%'
  pushctl knob set heartbeat.ws.timeout 90s --dry-run
  pushctl knob set conns.max 1 --now --all --why 'evacuate, INC-312'

With the --plan above, one node gets the value first, then 5 % of the nodes, and so on. After each step, the rollout waits for the time given with --soak. The change is rolled back on all nodes if the users of the changed nodes fare clearly worse than before, and than those of the other nodes. That can take 30 s to show, and needs no guard. The change is also rolled back if a --guard condition becomes false. In an emergency, use "--now --all" to change a setting even if it is frozen or is being rolled out.

A guard is a health condition that each node checks against its own metrics. The metric "unserved" is the percentage of the node's users who lose messages, get them over 1 s late, lack a subscription, or were refused or cut off in the last 30 s. "untimely.10s" is the percentage of owed messages that were lost or late, and "lost.10s" that of the lost ones. "handled.10s" is the mean time from the publish until the application has finished a message. A guard can also use conns, queued, queued.bytes, oldest, wait.p50, wait.p99, wait.p999, loops.silent, memory.bytes, memory.heap_bytes, gc, sched.p99, cpu.10s. It can also use accepts, published, delivered, received, drops, closed and queued with a time window. The window is a suffix of 1s, 10s or 100s, as in "drops.10s". The percentage of failed requests is tls.failing, connect.failing, subscribe.failing, command.failing, publish.failing or webhook.failing, also with a window. The percentages and drops ignore a single failing client, and drops omit the messages for connections that have closed. With --plan, the guard ends with the rollout.`,
		Flags: slices.Concat([]cli.Flag{
			onFlag(),
			&cli.GenericFlag{Name: "for", Usage: "revert after `TIME`, even if all keepers are down", Value: &app.Span{}},
		}, rolloutFlags(), emergencyFlags(), []cli.Flag{localFlag()}, changeFlags()),
		BashComplete: app.Completes(typedSettings),
		Action:       fleetOrLocal(e, 1, -1, keeperapi.RoleOperate, fleetKnobSet, localKnobSet),
	}
}

// changeFlags are those of every change to values.
func changeFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "why", Usage: "record `TEXT` as the reason in the history"},
		&cli.BoolFlag{Name: "dry-run", Usage: "have the nodes validate the change and show its effect, but do not apply it"},
		&cli.Uint64Flag{Name: "if-rev", Usage: "refuse the change if a setting was modified after revision `N`"},
		&cli.DurationFlag{Name: "wait", Usage: "wait up to `TIME` for the nodes to apply the change (default: 5s)", Value: waitDefault},
		&cli.BoolFlag{Name: "no-wait", Usage: "return as soon as the change is committed"},
	}
}

// askOf reads the flags that are about how to change, not what.
func askOf(c *cli.Context) (keeperapi.Ask, error) {
	a := keeperapi.Ask{Why: strings.TrimSpace(c.String("why")), DryRun: c.Bool("dry-run") || c.Bool("check")}
	wait := c.Duration("wait")
	if wait < 0 || wait > keeperapi.WaitMaxMS*time.Millisecond {
		return a, app.Usagef("--wait %s: expected 0s to %s", wait, keeperapi.WaitMaxMS*time.Millisecond)
	}
	if !c.Bool("no-wait") && !a.DryRun {
		a.WaitMS = wait.Milliseconds()
	}
	return a, nil
}

// ifRev is the revision of a compare-and-set, nil if none is asked for.
func ifRev(c *cli.Context) *uint64 {
	if !c.IsSet("if-rev") {
		return nil
	}
	return new(c.Uint64("if-rev"))
}

// assigned reads NAME VALUE [NAME VALUE]…, also as NAME=VALUE, into names and values
// by turns.
func assigned(c *cli.Context) ([]string, error) {
	var args []string
	for _, a := range c.Args().Slice() {
		if name, value, ok := strings.Cut(a, "="); ok && len(args)%2 == 0 {
			args = append(args, name, value)
		} else {
			args = append(args, a)
		}
	}
	if len(args)%2 != 0 {
		return nil, app.Usagef("%s: %s has no value: %s", app.Short(c.Command), args[len(args)-1], "give NAME VALUE pairs")
	}
	return args, nil
}

func pairs(c *cli.Context, scopes []keeperapi.Scope) ([]keeperapi.Assign, error) {
	args, err := assigned(c)
	if err != nil {
		return nil, err
	}
	var as []keeperapi.Assign
	for i := 0; i < len(args); i += 2 {
		for _, s := range scopes {
			as = append(as, keeperapi.Assign{Knob: args[i], Scope: s, Value: args[i+1]})
		}
	}
	return as, nil
}

// checkSet refuses flags that do not go together.
func checkSet(c *cli.Context, steps string) error {
	now, all, plan, command := c.Bool("now"), c.Bool("all"), steps != "", app.Short(c.Command)
	switch {
	case now != all:
		return app.Usagef("%s: --now and --all must be used together, to prevent accidental overrides; also add --why TEXT", command)
	case now && strings.TrimSpace(c.String("why")) == "":
		return app.Usagef("%s: --now --all overrides freezes and rollouts: give a reason with --why TEXT", command)
	case now && plan:
		return app.Usagef("%s: --plan cannot be combined with --now --all: remove one of them", command)
	case c.IsSet("soak") && !plan:
		return app.Usagef("%s: --soak is the time between the steps of a plan: add --plan 1,5%%,25%%,all", command)
	case plan && checkPlan(planSteps(steps)) != nil:
		return checkPlan(planSteps(steps))
	case c.Duration("soak") < 0:
		return app.Usagef("%s: --soak %s: expected a duration, for example 1m", command, c.Duration("soak"))
	}
	return nil
}

func fleetKnobSet(f *app.Fleet, c *cli.Context) error {
	if err := checkSet(c, c.String("plan")); err != nil {
		return err
	}
	breakGlass(f, c)
	where, err := scopes(f, c)
	if err != nil {
		return err
	}
	as, err := pairs(c, where)
	if err != nil {
		return err
	}
	ask, err := askOf(c)
	if err != nil {
		return err
	}
	ch := change{steps: c.String("plan"), ask: ask, Txn: keeperapi.Txn{Changes: as, IfRev: ifRev(c), NowAll: c.Bool("now"),
		ForMS: c.Generic("for").(*app.Span).D.Milliseconds(), Guard: strings.TrimSpace(c.String("guard"))}}
	return ch.submit(f, c)
}

// breakGlass notes that the command takes more than turning knobs does.
func breakGlass(f *app.Fleet, c *cli.Context) {
	if c.Bool("now") {
		f.Need = keeperapi.RoleAdmin
	}
}

// answer prints what a change did, and fails when nodes have not followed.
func answer(f *app.Fleet, a *keeperapi.Answer, err error, terms string) error {
	if err != nil {
		return err
	}
	if a.Error != nil {
		return a.Error
	}
	if err := f.Print(answerView(f, a, terms)); err != nil {
		return err
	}
	return lagging(a)
}

func answerView(f *app.Fleet, a *keeperapi.Answer, terms string) *app.View {
	return app.One(a, func() []string { return table.Answer(a, terms, f.Wide(), f.Style) })
}

// lagging names the nodes that have not applied a change.
func lagging(a *keeperapi.Answer) error {
	undo := []string{"pushctl knob rollback", strconv.FormatUint(a.Revision-1, 10)}
	for _, d := range a.Changes {
		if !slices.Contains(undo, d.Knob) {
			undo = append(undo, d.Knob)
		}
	}
	return laggingWith(a.Applied, strings.Join(undo, " "))
}

// laggingFile is lagging for the change of a file.
func laggingFile(a *keeperapi.Answer) error {
	return laggingWith(a.Applied, "pushctl apply --undo "+table.Rev(a.Revision))
}

func laggingWith(p *keeperapi.Applied, undo string) error {
	if p == nil || p.Applied >= p.Of && len(p.Nacked) == 0 {
		return nil
	}
	err := fmt.Errorf("%s is committed, but %d of %s not applied it", table.Rev(p.Revision), p.Of-p.Applied, have(p.Of))
	return app.Advise(app.Partial(err), "  check the nodes   pushctl nodes\n"+
		"  undo the change   "+undo)
}

// have makes a count of nodes the subject of a sentence.
func have(n int) string {
	if n == 1 {
		return "1 node has"
	}
	return fmt.Sprintf("%d nodes have", n)
}

func localKnobSet(o *app.Options, nodes []*pushdapi.Client, c *cli.Context) error {
	for _, flag := range []string{"on", "for", "guard", "plan", "soak", "intended", "now", "all", "wait", "no-wait"} {
		if c.IsSet(flag) {
			return app.Usagef("knob set: --%s needs keepers and cannot be combined with --local", flag)
		}
	}
	args, err := assigned(c)
	if err != nil {
		return err
	}
	if len(args) != 2 {
		return app.Usagef("knob set: --local sets one knob at a time")
	}
	set := pushdapi.KnobSet{Value: args[1], Why: c.String("why"), DryRun: c.Bool("dry-run"), IfRev: c.Uint64("if-rev")}
	return knobSet(c.Context, o, nodes, args[0], set)
}

func knobUnsetCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "unset", Usage: "remove a setting's value, so that the inherited one applies",
		UsageText: "pushctl knob unset NAME… [--on SCOPE] [--why TEXT]",
		Description: `  pushctl knob unset queue.messages_max
  pushctl knob unset queue.messages_max --on node=gw-3 --why 'gw-3 is repaired'`,
		Flags: append([]cli.Flag{
			onFlag(),
		}, changeFlags()...),
		BashComplete: app.Completes(typedKnobs(0, 1000)),
		Action:       e.OnFleet(1, -1, keeperapi.RoleOperate, knobUnset),
	}
}

func knobUnset(f *app.Fleet, c *cli.Context) error {
	names := c.Args().Slice()
	a, err := unset(f, c, names)
	if err == nil && a.Error == nil && len(a.Changes) == 0 {
		err = misnamed(f, c.Context, names)
	}
	return unsetAnswer(c.Context, f, a, err, names)
}

// unsetAnswer is answer for an unset. If there was nothing to remove, it names the scopes that do have a value.
func unsetAnswer(ctx context.Context, f *app.Fleet, a *keeperapi.Answer, err error, names []string) error {
	if err != nil || a.Error != nil || a.DryRun || len(a.Changes) > 0 {
		return answer(f, a, err, "")
	}
	lines := []string{table.Rev(a.Revision) + "  nothing changed: no value was set in this scope"}
	for _, name := range names {
		k, err := f.Knob(ctx, name, f.Read)
		if err != nil {
			continue // the unset has succeeded, and only the hint is missing
		}
		for _, v := range k.Values {
			lines = append(lines, table.Safe(fmt.Sprintf("%s is still set for %s: unset it with --on %[2]s", name, v.Scope)))
		}
	}
	return f.Print(app.One(a, func() []string { return lines }))
}

func unset(f *app.Fleet, c *cli.Context, names []string) (*keeperapi.Answer, error) {
	ask, err := askOf(c)
	if err != nil {
		return nil, err
	}
	where := []keeperapi.Scope{keeperapi.Scope(c.String("on"))} // also of nodes that are gone
	if c.IsSet("node") {
		if where, err = scopes(f, c); err != nil {
			return nil, err
		}
	}
	t := keeperapi.Txn{IfRev: ifRev(c)}
	for _, name := range names {
		for _, s := range where {
			t.Changes = append(t.Changes, keeperapi.Assign{Knob: name, Scope: s, Unset: true})
		}
	}
	return changeKnobs(c.Context, f, names, false, ask, sendTxn(c, f, t))
}

// misnamed is about an unset that found nothing: keepers take any name, since
// values may be left of knobs that no build declares any more.
func misnamed(f *app.Fleet, ctx context.Context, names []string) error {
	ks, err := f.Knobs(ctx, f.Read)
	if err != nil {
		return err
	}
	known := app.KnobNames(ks)
	for _, name := range names {
		if !slices.Contains(known, name) {
			return app.Advise(app.NoSuch("knob", name, known), "  list knobs        pushctl knob list")
		}
	}
	return nil
}

func knobFreezeCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "freeze", Usage: "block changes to one runtime setting, or to all of them",
		UsageText: "pushctl knob freeze NAME|'*' --why TEXT",
		Description: `A frozen setting cannot be changed until you run "pushctl knob thaw". The only exception is an emergency change with "--now --all". Use '*' as the name to freeze all settings.

  pushctl knob freeze queue.messages_max --why 'measuring, until Friday'
  pushctl knob freeze '*' --why 'sale weekend'`,
		Flags:        []cli.Flag{&cli.StringFlag{Name: "why", Usage: "show `TEXT` as the reason to anyone who tries to make a change"}},
		BashComplete: app.Completes(typedKnobs(0, 0)),
		Action:       e.OnFleet(1, 1, keeperapi.RoleOperate, func(f *app.Fleet, c *cli.Context) error { return hold(f, c, false) }),
	}
}

func knobThawCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "thaw", Usage: "allow changes to a frozen setting again",
		UsageText:    "pushctl knob thaw NAME|'*' [--why TEXT]",
		Description:  "  pushctl knob thaw queue.messages_max\n  pushctl knob thaw '*' --why 'the sale is over'",
		Flags:        []cli.Flag{&cli.StringFlag{Name: "why", Usage: "record `TEXT` as the reason in the audit log"}},
		BashComplete: app.Completes(typedKnobs(0, 0)),
		Action:       e.OnFleet(1, 1, keeperapi.RoleOperate, func(f *app.Fleet, c *cli.Context) error { return hold(f, c, true) }),
	}
}

func hold(f *app.Fleet, c *cli.Context, off bool) error {
	name, why := c.Args().First(), c.String("why")
	if !off && why == "" {
		return app.Usagef("knob freeze: a reason is required: add --why TEXT")
	}
	r := keeperapi.FreezeRequest{FreezeSet: keeperapi.FreezeSet{Knob: name, Off: off}, Ask: keeperapi.Ask{Why: why}}
	a, err := app.AskWithNode(c.Context, f, func() (*keeperapi.Answer, error) { return f.Freeze(c.Context, r) })
	if err != nil {
		return err
	}
	verb := "frozen"
	if off {
		verb = "thawed"
	}
	if name == keeperapi.AllKnobs {
		name = "all knobs"
	}
	return f.Print(app.One(a, func() []string {
		return []string{fmt.Sprintf("%s  %s  %s", table.Rev(a.Revision), table.Safe(name), verb)}
	}))
}

func knobFreezesCommand(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "freezes", Usage: "list frozen settings, and show who froze them and why",
		UsageText: "pushctl knob freezes", Description: "  pushctl knob freezes",
		Action: e.OnFleet(0, 0, keeperapi.RoleRead, func(f *app.Fleet, c *cli.Context) error {
			fs, err := f.Freezes(c.Context, f.Read)
			if err != nil {
				return err
			}
			return f.Print(app.Rows(fs, func() []string { return table.Freezes(fs, f.Now(), f.Wide(), f.Style) }))
		}),
	}
}
