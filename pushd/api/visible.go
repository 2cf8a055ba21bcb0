package api

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
)

// Connections, groups and subscriptions can be shared by applications, so a response about a name
// that a token covers may hold names that it does not. A token sees the names that it covers. If
// it lists only users or only groups, it also sees the names of the other kind that belong to the
// same application as the name in the request.

func (p *Server) seesUser(g *access.Grant, user, inGroup string) bool {
	return g == nil || g.User(user) || len(g.Users) == 0 && p.broker.Apps.Of(user) == p.broker.Apps.Of(inGroup)
}

func (p *Server) visibleGroups(g *access.Grant, groups []string, ofUser string) []string {
	return slices.DeleteFunc(groups, func(group string) bool {
		return g != nil && !g.Group(group) && (len(g.Groups) > 0 || p.broker.Apps.Of(group) != p.broker.Apps.Of(ofUser))
	})
}

// hideForeign removes the names that a token must not see from the connections of a user.
func (p *Server) hideForeign(g *access.Grant, info *pushdapi.UserInfo) {
	for i := range info.Sessions {
		s := &info.Sessions[i]
		s.Groups = p.visibleGroups(g, s.Groups, info.User)
		if g != nil && !g.User(s.User) {
			s.User = info.User
		}
	}
	for i := range info.Elsewhere {
		p.hideForeign(g, &info.Elsewhere[i])
	}
}

// membersPage returns the next members of a group on all nodes, whatever the caller may see. For connected, see
// wantsConnected.
func (p *Server) membersPage(group, after string, connected bool) (m pushdapi.Members, err error) {
	query := url.Values{"n": {"10000"}, "after": {after}}
	if connected {
		query.Set("connected", "1")
	}
	text := p.serveItself(context.Background(), http.MethodGet, "/v1/groups/"+url.PathEscape(group)+"/members?"+query.Encode())
	if json.Unmarshal(text, &m) != nil {
		return m, &pushdapi.Error{Status: http.StatusBadRequest, Code: "bad_field", Message: "the group parameter is not a valid group name"}
	}
	return m, nil
}

// serveVisibleMembers lists the first n members that a limited token may see. The counts are
// those of the whole group.
func (p *Server) serveVisibleMembers(w http.ResponseWriter, r *http.Request, group, after string, n int) {
	g, all := access.From(r.Context()), pushdapi.Members{Group: group, Members: []pushdapi.Member{}}
	for more := true; more && len(all.Members) <= n; {
		page, err := p.membersPage(group, after, wantsConnected(r))
		if err == nil {
			err = context.Cause(r.Context())
		}
		if err != nil {
			access.Refuse(w, err)
			return
		}
		for _, member := range page.Members {
			if after = member.User; p.seesUser(g, member.User, group) {
				all.Members = append(all.Members, member)
			}
		}
		all.Count, all.Connections, more = page.Count, page.Connections, page.More
		all.UnansweredNodes = append(all.UnansweredNodes, page.UnansweredNodes...)
	}
	slices.Sort(all.UnansweredNodes)
	all.UnansweredNodes = slices.Compact(all.UnansweredNodes)
	all.More, all.Members = len(all.Members) > n, all.Members[:min(n, len(all.Members))]
	answer(w, http.StatusOK, all)
}
