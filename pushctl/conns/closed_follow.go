package conns

import (
	"context"
	"errors"
	"fmt"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// feedRows is the default of -n with -f.
const feedRows = 20

// followClosed is pushctl closed -f. It finds the nodes as pushctl status does.
func followClosed(ctx context.Context, o *app.Options, q closedQuery) error {
	if q.groupBy != "" {
		return app.Usagef("--group-by cannot be combined with -f: remove one of them")
	}
	if q.n > pushdapi.FeedRowsMax {
		return app.Usagef("-n %d: with -f, expected at most %d entries per second", q.n, pushdapi.FeedRowsMax)
	}
	survey, err := o.Survey()
	if err != nil {
		return err
	}
	defer survey.Close()
	fleet, err := surveyFeed(ctx, o, survey)
	if err != nil {
		return err
	}
	responders, _ := survey.Responders()
	var clients []*pushdapi.Client
	for _, r := range responders {
		clients = append(clients, r.Client)
	}
	if len(fleet.absent) == 0 {
		err = checkApp(ctx, clients, q.selection.App)
		if err != nil {
			return err
		}
	}
	f := newFeed(pushdapi.FeedQuery{Select: q.selection, Reason: q.reason, User: q.user, N: q.n}, o.Err)
	following := f.start(ctx, fleet)
	if following == 0 {
		return errors.New("no node can take part in the feed; pushctl closed lists the earlier closes")
	}
	fmt.Fprintf(o.Err, "following %s; the limit is %d per second (-n)\n", units.Plural(following, "node"), q.n)

	ctx, cancel := app.Within(ctx, o.For)
	defer cancel()
	err = f.run(ctx, func(ctx context.Context) (feedFleet, error) { return surveyFeed(ctx, o, survey) }, feedPrinter(o))
	if err == nil && app.TimeOver(ctx) && f.incomplete {
		return app.Partial(errors.New("the feed is incomplete, because some nodes did not take part all the time"))
	}
	return err
}

// surveyFeed lists the nodes of the fleet.
func surveyFeed(ctx context.Context, o *app.Options, survey *app.Survey) (feedFleet, error) {
	view, err := survey.Look(ctx)
	if err != nil {
		return feedFleet{}, err
	}
	fleet := feedFleet{absent: map[string]string{}}
	for _, n := range view.Nodes {
		if n.Stats == nil {
			fleet.absent[n.Name] = n.Err
		}
	}
	responders, _ := survey.Responders()
	for _, r := range responders {
		node := feedNode{key: r.Name, name: r.Name, read: r.Client.ClosedFeed}
		if o.Named != nil { // nodes that are no fleet can share a name
			node.key = r.Client.Addr()
		}
		fleet.nodes = append(fleet.nodes, node)
	}
	return fleet, nil
}

// feedPrinter prints a line for each entry, in every format.
func feedPrinter(o *app.Options) func([]table.FeedEntry) error {
	printData, nodeWidth := o.Printer(), 0
	return func(entries []table.FeedEntry) error {
		if !o.ForPeople() {
			return printData(app.Each(entries, nil))
		}
		for _, e := range entries {
			nodeWidth = max(nodeWidth, table.Width(e.Node))
		}
		return o.Print(app.Each(entries, func() []string { return table.Feed(entries, nodeWidth, o.Style) }))
	}
}
