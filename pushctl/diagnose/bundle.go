package diagnose

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/diagnosis/record"
	"github.com/pushfleet/pushfleet/internal/security/redact"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

const (
	bundleNodes    = 8   // nodes that are read at once
	bundleRows     = 200 // of each list of connections
	bundleTimeline = 7 * 24 * time.Hour
)

// Bundle collects the state of a fleet in one archive.
func Bundle(e *app.Env) *cli.Command {
	return &cli.Command{
		Name: "bundle", Category: "inspect", Usage: "collect the state of the whole fleet in one archive",
		UsageText: "pushctl bundle [-f FILE]",
		Description: `The archive holds the fleet's status, and the settings and timeline of each keeper and node. For each node, it adds statistics, slow and closed connections, heap and goroutine profiles, and the recorded metrics of the last 15 minutes (every second) and 6 hours (every 10 s). Read these with "pushctl rec show --file nodes/NODE.recorder". The archive contains no tokens, keys or payloads, but it does contain user names, group names and addresses.

The role read is enough. If a part is missing, missing.json gives the reason, and the exit status is 3.

  pushctl bundle
  pushctl --context prod bundle -f incident.tar.gz`,
		Flags: []cli.Flag{&cli.StringFlag{Name: "file", Aliases: []string{"f"}, Usage: "write to `FILE` (default: pushfleet-TIME.tar.gz)"}},
		Action: e.On(0, 0, func(o *app.Options, c *cli.Context) error {
			return bundle(c.Context, o, cmp.Or(c.String("file"), "pushfleet-"+o.Now().Format("20060102T150405")+".tar.gz"))
		}),
	}
}

// bundled is the result of pushctl bundle.
type bundled struct {
	File    string   `json:"file"`
	Nodes   int      `json:"nodes"`
	Keepers int      `json:"keepers"`
	Missing []string `json:"missing"`
}

func (b *bundled) lines() []string {
	lines := []string{fmt.Sprintf("%s  %s, %s", b.File, units.Plural(b.Nodes, "node"), units.Plural(b.Keepers, "keeper"))}
	for _, part := range b.Missing {
		lines = append(lines, table.Wrap("MISSING "+table.Safe(part), "  ", table.Columns)...)
	}
	return lines
}

func bundle(ctx context.Context, o *app.Options, file string) error {
	survey, err := o.Survey()
	if err != nil {
		return err
	}
	defer survey.Close()
	view, err := survey.Look(ctx)
	if err != nil {
		return err
	}
	nodes, keepers := survey.Responders()
	result := &bundled{File: file, Nodes: len(nodes), Keepers: len(keepers)}
	err = o.WriteFile(file, app.Private, func(w io.Writer) error {
		a := newArchive(w, o.Now())
		a.addStatus(view)
		var reads sync.WaitGroup
		for id, k := range keepers {
			reads.Go(func() { a.addKeeper(ctx, "keepers/"+url.PathEscape(id)+".", k) })
		}
		slots := make(chan struct{}, bundleNodes)
		for _, n := range nodes {
			slots <- struct{}{}
			reads.Go(func() {
				a.addNode(ctx, "nodes/"+url.PathEscape(n.Name)+".", n.Client)
				<-slots
			})
		}
		reads.Wait()
		result.Missing = a.missing
		a.json("missing")(a.missing, nil)
		return cmp.Or(ctx.Err(), a.close())
	})
	switch {
	case err != nil:
		return err
	case len(nodes)+len(keepers) == 0:
		err = app.Told(errors.New("no node or keeper responded"))
	case len(result.Missing) > 0:
		err = app.Told(app.Partial(errors.New("the archive is incomplete")))
	}
	return cmp.Or(o.Print(app.One(result, result.lines)), err)
}

func (a *archive) addStatus(v *health.View) {
	a.json("status")(health.Judge(v), nil)
	a.missing = append(a.missing, v.Unseen...)
	if cause := cmp.Or(v.KeepersErr, v.KeepersRefusal); cause != "" {
		a.missing = append(a.missing, "keepers: "+cause)
	}
	for _, n := range v.Nodes {
		if n.Stats == nil {
			a.missing = append(a.missing, n.Name+": "+n.Err)
		}
	}
}

func (a *archive) addKeeper(ctx context.Context, prefix string, k *app.Fleet) {
	own := keeperapi.Read{Stale: true} // works without a leader
	a.json(prefix + "status")(k.Status(ctx))
	a.json(prefix + "nodes")(k.Nodes(ctx, own))
	a.json(prefix + "knobs")(k.Knobs(ctx, own))
	a.json(prefix + "rollouts")(k.Rollouts(ctx, own))
	a.json(prefix + "timeline")(k.Timeline(ctx, bundleTimeline))
}

func (a *archive) addNode(ctx context.Context, prefix string, c *pushdapi.Client) {
	a.json(prefix + "version")(c.Version(ctx))
	a.json(prefix + "stats")(c.Stats(ctx))
	a.json(prefix + "knobs")(c.Knobs(ctx))
	a.json(prefix + "timeline")(c.Timeline(ctx, bundleTimeline))
	for _, by := range []string{"wait", "drops", "out"} {
		a.json(prefix + "top-" + by)(c.Top(ctx, pushdapi.TopQuery{By: by, N: bundleRows}))
	}
	closed, err := c.Closed(ctx, "", closedLookMax)
	for i := range closed {
		if closed[i].Reason != push.CloseSlow.String() {
			closed[i].Detail = "" // may quote the client's request or close frame
		}
	}
	a.json(prefix+"closed")(closed, err)
	a.addRecords(ctx, prefix, c, "1s", 15*time.Minute)
	a.addRecords(ctx, prefix, c, "10s", 6*time.Hour)
	for _, kind := range []string{"heap", "goroutine"} { // profiles hold call stacks, and no memory contents
		var profile bytes.Buffer
		_, err := c.Profile(ctx, kind, 0, &profile)
		a.add(prefix+kind+".pb.gz", profile.Bytes(), err)
	}
}

// addRecords adds the latest records of a ring, in the layout of a recorder's directory.
func (a *archive) addRecords(ctx context.Context, prefix string, c *pushdapi.Client, ring string, span time.Duration) {
	name := prefix + "recorder/" + record.SegmentName(ring, 1)
	// The end is in the future, because the node's clock may be ahead.
	body, err := c.Rec(ctx, pushdapi.RecQuery{Ring: ring, From: a.at.Add(-span), To: a.at.Add(span)})
	if err != nil {
		a.add(name, nil, err)
		return
	}
	defer body.Close()
	var records bytes.Buffer
	err = record.CopyStream(&records, body, redact.Text)
	a.add(name, records.Bytes(), err)
}
