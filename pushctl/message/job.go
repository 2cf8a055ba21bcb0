package message

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// Job shows and steers broadcasts that have a pace.
func Job(e *app.Env) *cli.Command {
	list := e.On(0, 0, func(o *app.Options, c *cli.Context) error {
		nodes, err := o.Clients(c.Context)
		if err != nil {
			return err
		}
		all, err := app.First(c.Context, nodes, func(ctx context.Context, n *pushdapi.Client) (pushdapi.Jobs, error) { return n.Jobs(ctx) })
		if err != nil {
			return err
		}
		return o.Print(app.Rows(all.Jobs, func() []string { return table.Jobs(all.Jobs, o.Now(), o.Wide(), o.Style) }))
	})
	one := func(name, usage, state string, flags ...cli.Flag) *cli.Command {
		return &cli.Command{Name: name, Usage: usage, UsageText: "pushctl job " + name + " JOB", Description: "  pushctl job " + name + " sale", Flags: flags,
			Action: e.On(1, 1, func(o *app.Options, c *cli.Context) error { return steerJob(o, c, state) })}
	}
	return &cli.Command{
		Name: "job", Category: "messages", Usage: "show and control rate-limited broadcasts",
		UsageText: "pushctl job [list|watch|pause|resume|cancel]",
		Description: `A job is a rate-limited broadcast, which you start with "pushctl broadcast --rate". The output covers the whole fleet, whichever node you query. If the node that runs a job dies, another node continues the job within 15 s.

  pushctl job
  pushctl job pause sale
  pushctl job resume sale --rate 1000/s`,
		Subcommands: []*cli.Command{
			{Name: "list", Usage: "list all jobs", UsageText: "pushctl job list", Description: "  pushctl job list", Action: list},
			app.StopWaitingAfter(one("watch", "show a job's progress until it ends", "")),
			one("pause", "pause a job", pushdapi.JobPaused),
			one("resume", "resume a job, optionally at a new rate", pushdapi.JobRunning, rateFlag()),
			one("cancel", "cancel a job", pushdapi.JobCancelled),
		},
		Action: app.OrUnknown("job", list),
	}
}

func rateFlag() cli.Flag {
	return &cli.StringFlag{Name: "rate", Usage: "send to users at a rate of `N/s`"}
}

// readRate is 0 if none is given.
func readRate(c *cli.Context) (float64, error) {
	if !c.IsSet("rate") {
		return 0, nil
	}
	rate, err := app.ParseRate(c.String("rate"))
	if err != nil {
		return 0, app.Misuse(err)
	}
	return cmp.Or(rate, 1e6), nil
}

func steerJob(o *app.Options, c *cli.Context, state string) error {
	rate, err := readRate(c)
	if err != nil {
		return err
	}
	nodes, err := o.Clients(c.Context)
	if err != nil {
		return err
	}
	j, err := app.First(c.Context, nodes, func(ctx context.Context, n *pushdapi.Client) (pushdapi.Job, error) {
		if state == "" {
			return n.Job(ctx, c.Args().First())
		}
		return n.ChangeJob(ctx, c.Args().First(), pushdapi.JobChange{State: state, Rate: rate})
	})
	switch {
	case err != nil:
		return err
	case state == "":
		return watchJob(c.Context, o, nodes, j)
	}
	return o.Print(app.One(&j, func() []string { return table.Job(&j) }))
}

func startJob(o *app.Options, c *cli.Context, nodes []*pushdapi.Client, s pushdapi.Send) error {
	rate, err := readRate(c)
	if err != nil {
		return err
	}
	s.ID = cmp.Or(s.ID, strings.ToLower(rand.Text()[:8])) // so that asking another node begins no second one
	j, err := app.First(c.Context, nodes, func(ctx context.Context, n *pushdapi.Client) (pushdapi.Job, error) {
		return n.StartJob(ctx, pushdapi.JobOrder{Send: s, App: c.String("app"), Rate: rate})
	})
	if err != nil {
		return err
	}
	if j.Sent > 0 {
		fmt.Fprintf(o.Err, "job %s already exists, so no new job was started\n", table.Safe(j.ID))
	}
	return watchJob(c.Context, o, nodes, j)
}

// jobSilence is for how long no node may know of a job: the store chooses another leader.
const jobSilence = 30 * time.Second

// watchJob returns when a job is over, with an error unless it is done.
func watchJob(ctx context.Context, o *app.Options, nodes []*pushdapi.Client, j pushdapi.Job) error {
	p, id := app.Progress{Options: o}, table.Safe(j.ID)
	for heard := time.Now(); !j.Over(); p.Tell(table.JobBar(&j)) {
		select {
		case <-ctx.Done():
		case <-time.After(250 * time.Millisecond):
		}
		now, err := app.First(ctx, nodes, func(ctx context.Context, n *pushdapi.Client) (pushdapi.Job, error) { return n.Job(ctx, j.ID) })
		if ctx.Err() != nil || err != nil && time.Since(heard) > jobSilence {
			fmt.Fprintf(o.Err, "the job is still running: use pushctl job watch %s, job pause or job cancel\n", id)
			return cmp.Or(ctx.Err(), err)
		}
		if err == nil {
			j, heard = now, time.Now()
		}
	}
	if err := o.Print(app.One(&j, func() []string { return table.Job(&j) })); err != nil || j.State == pushdapi.JobDone {
		return err
	}
	return fmt.Errorf("job %s did not reach all users: %s", id, table.Safe(cmp.Or(j.Error, j.State)))
}
