package conns

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// userConnsMax limits the connections of a user that conn shows.
const userConnsMax = 32

// findUser returns what the nodes know of a connected user, whose name was given in place of a connection ID.
// notConn is why the name is no ID.
func findUser(ctx context.Context, nodes []*pushdapi.Client, user string, notConn error) (*app.Answers[*pushdapi.UserInfo], error) {
	a := app.Ask(ctx, nodes, func(ctx context.Context, c *pushdapi.Client) (*pushdapi.UserInfo, error) { return c.User(ctx, user) })
	if slices.ContainsFunc(a.Vals, func(u *pushdapi.UserInfo) bool { return u.Connections() > 0 }) {
		return a, nil
	}
	return nil, cmp.Or(a.Err(), app.Misuse(app.Advise(fmt.Errorf("no user of this name is connected, and it is an %w", notConn),
		"  an offline user   pushctl user "+app.Quoted(user)+", or pushctl kick --user "+app.Quoted(user))))
}

// userConn is a connection, and the node to ask about it.
type userConn struct {
	*pushdapi.Client
	row pushdapi.UserConn
}

// userConnsLook explains the connections of a user, the longest queue first.
func userConnsLook(ctx context.Context, o *app.Options, nodes []*pushdapi.Client, user string, notConn error) (*app.View, error) {
	found, err := findUser(ctx, nodes, user, notConn)
	if err != nil {
		return nil, err
	}
	var conns []userConn
	for i, u := range found.Vals {
		for _, row := range u.Sessions {
			conns = append(conns, userConn{nodes[found.From[i]], row})
		}
	}
	if len(conns) == 0 {
		return nil, app.Advise(fmt.Errorf("%s is connected to a node that was not queried, or is too busy to respond", table.Safe(user)),
			"  find the node     pushctl user "+app.Quoted(user))
	}
	slices.SortStableFunc(conns, func(a, b userConn) int { return cmp.Compare(b.row.Queued, a.row.Queued) })
	a := app.Ask(ctx, conns[:min(userConnsMax, len(conns))], func(ctx context.Context, c userConn) (*pushdapi.Conn, error) {
		return c.Conn(ctx, c.row.Conn)
	})
	err = a.Known()
	if len(a.Vals) == 0 {
		return nil, app.GoneHint(err)
	}
	return connsView(o, a.Vals, len(nodes)), cmp.Or(err, found.Err())
}
